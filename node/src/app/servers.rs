//! The only place that imports the protocols. A new protocol needs a line here; port flags and metric groups name
//! the protocols separately.

use crate::config::section;
use crate::serve::server::Protocol;

/// The protocols, in the order in which the documentation lists their keys.
pub(super) static PROTOCOLS: &[Protocol] = &[
    Protocol::of::<crate::protocols::rtsp::RtspServer>(),
    Protocol::of::<crate::protocols::rtmp::RtmpServer>(),
    Protocol::of::<crate::protocols::hls::HlsServer>(),
    Protocol::of::<crate::protocols::webrtc::WebrtcServer>(),
    Protocol::of::<crate::protocols::srt::SrtServer>(),
    Protocol::of::<crate::protocols::socket_source::MpegtsSource>(),
    Protocol::of::<crate::protocols::socket_source::RtpSource>(),
];

/// Registers the protocols' configuration keys. Must be called before a configuration is loaded.
pub fn register_protocols() {
    section::register(PROTOCOLS.iter().map(|protocol| protocol.section));
}
