//! A minimal low-latency HLS client (RFC 8216bis). It alternates blocking playlist reloads and part requests on one
//! connection. Parts are scanned for stamps and then discarded.

pub mod fragment;
mod viewer;

use std::time::Duration;

pub use viewer::HlsViewer;

use super::ProbeError;
use super::clock::now_ns;
use super::http::exchange;
use super::session::{MediaTransport, ReaderSession};
use super::url::Url;
use crate::probe::stream::Stream;

/// Response timeout. A server may delay its response until the stream is ready.
const TIMEOUT: Duration = Duration::from_secs(40);
const REDIRECTS_MAX: u32 = 5;
/// Maximum response size while joining.
const RESPONSE_MAX: usize = 1 << 20;

/// Starts reading the HLS stream at `url`.
pub fn watch(url: &Url) -> Result<ReaderSession, ProbeError> {
    let (mut stream, peer) = Stream::connect(url, TIMEOUT)?;
    let wrong = |what| ProbeError::Protocol { peer, what };
    let headers = url.http_headers();
    let requested_ns = now_ns();
    let folder = format!("/{}/", url.path);
    let mut file = format!("index.m3u8{}", url.query);
    for _ in 0..REDIRECTS_MAX {
        let response = exchange(&mut stream, &viewer::request(&headers, &format!("{folder}{file}")), RESPONSE_MAX)?;
        match response.status {
            200 => {
                let text = String::from_utf8_lossy(&response.body);
                let playlist = text.lines().find(|line| !line.starts_with('#') && !line.is_empty());
                let playlist = playlist.ok_or_else(|| wrong("no media playlist found"))?;
                // Weft offers whole segments to players that may switch between renditions. This one never does.
                let viewer = HlsViewer::new(&headers, &folder, &playlist.replace("&parts=no", ""));
                let media = MediaTransport::Parts(Box::new(viewer));
                return Ok(ReaderSession {
                    requested_ns,
                    joined_ns: now_ns(),
                    control: Some(stream),
                    keepalive: None,
                    media,
                });
            }
            301 | 302 | 307 | 308 => {
                let to = response.location.ok_or_else(|| wrong("redirect without a valid Location"))?;
                file = to.rsplit_once('/').map_or(to.as_str(), |(_, file)| file).to_owned();
            }
            status => {
                let reason = String::from_utf8_lossy(&response.body).trim().to_owned();
                return Err(ProbeError::Refused { method: "GET", url: url.to_string(), status, reason });
            }
        }
    }
    Err(wrong("too many redirects"))
}
