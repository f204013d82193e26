//! The keys of each protocol, with their rules and listeners.
//!
//! They are declared here, not beside the servers, because a file can be loaded only with the whole table of keys. Each
//! server derives its own settings from them.

pub mod hls;
pub mod moq;
pub mod rpi_camera;
pub mod rtmp;
pub mod rtsp;
pub mod rtsp_source;
pub mod socket_source;
pub mod srt;
pub mod webrtc;

use weft_proto::srt::SrtUrlOptions;

pub(crate) use self::rpi_camera::SOURCE as LOCAL_CAMERA;
use super::section::ProtocolSection;

/// All sections, in the order in which the documentation lists their keys.
static SECTIONS: [&ProtocolSection; 9] = [
    &rtsp::SECTION,
    &rtmp::SECTION,
    &hls::SECTION,
    &webrtc::SECTION,
    &srt::SECTION,
    &moq::SECTION,
    &socket_source::MPEGTS,
    &socket_source::RTP,
    &rpi_camera::SECTION,
];

/// The sections of all protocols.
pub fn sections() -> impl Iterator<Item = &'static ProtocolSection> {
    SECTIONS.into_iter()
}

/// Whether a source with this URL waits for its sender, instead of connecting to it.
pub(crate) fn is_listening_source(url: &str) -> bool {
    match url.split(['+', ':']).next().unwrap_or_default().to_ascii_lowercase().as_str() {
        "udp" | "unix" => true,
        "srt" => SrtUrlOptions::parse(url).is_ok_and(|url| url.is_listener),
        _ => false,
    }
}
