//! The client's side of ONVIF: SOAP requests to a camera, and its responses.
//!
//! Each service has a module with functions that build a [`SoapRequest`] and others that read the [`XmlElement`] of its
//! response: [`device`], [`media`], [`events`] and [`ptz`]. [`discovery`] finds cameras, and [`tracker`] turns their
//! notifications into events with a start and an end, by what `meaning` reads in each.
//!
//! Cameras get namespaces wrong, so elements are found by their local names.

mod address;
pub mod device;
pub mod discovery;
pub mod events;
mod meaning;
pub mod media;
pub mod ptz;
mod soap;
#[cfg(test)]
mod tests;
pub mod tracker;
mod xml;

pub use self::address::ReportedAddress;
pub use self::soap::{SoapError, SoapFault, SoapRequest, UsernameToken, read_response};
pub use self::xml::{XmlElement, XmlError};

/// The most characters of a camera's text that are passed on, such as a name or an error message.
const TEXT_CHARS_MAX: usize = 128;

/// Makes a camera's text short, and one line.
fn shown(text: &str) -> String {
    text.trim().chars().take(TEXT_CHARS_MAX).map(|char| if char.is_control() { ' ' } else { char }).collect()
}
