//! Normalises the SDP that cameras send, so that a strict parser accepts it.
//!
//! Keeps only the lines that Weft uses: `s=`, `c=`, `m=` and `a=`. All others are dropped or regenerated, so that a bad
//! origin, time or bandwidth line cannot break a working stream.

use std::fmt::Write;
use std::net::IpAddr;

use crate::limits::{RTSP_BODY_BYTES_MAX, TRACKS_MAX};

use super::SdpError;

/// Rewrites a description in the order and form of RFC 8866 section 5.
pub(super) fn repair(sdp: &[u8]) -> Result<String, SdpError> {
    if sdp.len() > RTSP_BODY_BYTES_MAX {
        return Err(SdpError::TooLarge);
    }
    let text = String::from_utf8_lossy(sdp);
    let mut sections = RawSdp::default();
    for line in text.split(['\r', '\n']).map(str::trim).filter(|line| !line.contains('\0')) {
        // Some devices write "a = x", with spaces around the one-letter key.
        let Some((key, value)) = line.split_once('=') else { continue };
        sections.line(key.trim(), value.trim());
    }
    match sections.media.len() {
        0 => Err(SdpError::NoMedia),
        1..=TRACKS_MAX => Ok(sections.join()),
        _ => Err(SdpError::TooManyTracks),
    }
}

#[derive(Default)]
struct RawSdp {
    title: String,
    session: RawMediaSection,
    media: Vec<RawMediaSection>,
}

#[derive(Default)]
struct RawMediaSection {
    head: String,
    address: Option<String>,
    attributes: String,
}

impl RawSdp {
    fn line(&mut self, key: &str, value: &str) {
        match key {
            "s" | "S" if self.media.is_empty() => value.clone_into(&mut self.title),
            // Keep one section over the limit, so that the excess is detected.
            "m" | "M" if self.media.len() <= TRACKS_MAX => {
                self.media.push(RawMediaSection { head: media_line(value), ..RawMediaSection::default() });
            }
            "c" | "C" => {
                let section = self.open();
                section.address = section.address.take().or_else(|| connection_line(value));
            }
            "a" | "A" if !value.is_empty() && !value.starts_with(':') => {
                let _ = write!(self.open().attributes, "a={value}\r\n");
            }
            _ => {}
        }
    }

    fn open(&mut self) -> &mut RawMediaSection {
        self.media.last_mut().unwrap_or(&mut self.session)
    }

    fn join(&self) -> String {
        let title = if self.title.is_empty() { "-" } else { &self.title };
        let mut out = format!("v=0\r\no=- 0 0 IN IP4 0.0.0.0\r\ns={title}\r\n");
        out.push_str(self.session.address.as_deref().unwrap_or_default());
        out.push_str("t=0 0\r\n");
        out.push_str(&self.session.attributes);
        for section in &self.media {
            out.push_str(&section.head);
            out.push_str(section.address.as_deref().unwrap_or_default());
            out.push_str(&section.attributes);
        }
        out
    }
}

/// Normalises `<kind> <port>[/<count>] <proto> <formats>`. An invalid port becomes 0; missing fields get defaults.
fn media_line(value: &str) -> String {
    let mut parts = value.split_ascii_whitespace();
    let kind = parts.next().unwrap_or("application");
    let port = parts.next().unwrap_or("0");
    let port: u16 = port.split('/').next().and_then(|port| port.parse().ok()).unwrap_or(0);
    let proto = parts.next().unwrap_or("RTP/AVP");
    let formats = parts.collect::<Vec<_>>().join(" ");
    let formats = if formats.is_empty() { "-" } else { &formats };
    format!("m={kind} {port} {proto} {formats}\r\n")
}

/// Normalises `<net> <family> <address>[/<ttl>]`, if it has a valid address.
fn connection_line(value: &str) -> Option<String> {
    let address = value.split_ascii_whitespace().last()?;
    let ip: IpAddr = address.split('/').next()?.parse().ok()?;
    let family = if ip.is_ipv4() { "IP4" } else { "IP6" };
    Some(format!("c=IN {family} {ip}\r\n"))
}
