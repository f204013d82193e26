//! The one list of protocols. A new protocol is a folder and a line here.

use crate::config::section;
use crate::server::Protocol;

/// In the order in which the documentation lists their keys.
pub(super) static PROTOCOLS: &[Protocol] = &[
    Protocol::of::<crate::rtsp::RtspServer>(),
    Protocol::of::<crate::rtmp::RtmpServer>(),
    Protocol::of::<crate::hls::HlsServer>(),
    Protocol::of::<crate::webrtc::WebrtcServer>(),
];

/// Makes the protocols' keys known to the configuration. Call it before one is loaded.
pub fn register_protocols() {
    section::register(PROTOCOLS.iter().map(|protocol| protocol.section));
}
