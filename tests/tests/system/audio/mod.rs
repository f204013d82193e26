//! Audio conversion, measured with a tone, clicks and flashes.

mod absent;
mod browsers;
mod codecs;
mod hls_rendition;
mod measure;
mod none;
mod unknown_choice;

pub(crate) use measure::median_offset;
use weft_tests::process::Process;
use weft_tests::signal::{self, H264};

const RTSP: &str = "-f rtsp -rtsp_transport tcp";

/// Publishes the test signal over RTSP, with H.264 and these audio options.
fn publish(audio: &str, channels: usize, url: &str) -> Process {
    signal::publish(&format!("{H264} {audio} {RTSP}"), channels, url)
}
