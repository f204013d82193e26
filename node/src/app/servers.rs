//! The only place that imports the protocols. A new protocol needs a line here; port flags and metric groups name
//! the protocols separately.

use crate::serve::server::Protocol;

/// A server for each section of [`crate::config::protocols`].
pub(super) static PROTOCOLS: &[Protocol] = &[
    Protocol::of::<crate::protocols::rtsp::RtspServer>(),
    Protocol::of::<crate::protocols::rtmp::RtmpServer>(),
    Protocol::of::<crate::protocols::hls::HlsServer>(),
    Protocol::of::<crate::protocols::webrtc::WebrtcServer>(),
    Protocol::of::<crate::protocols::srt::SrtServer>(),
    Protocol::of::<crate::protocols::socket_source::MpegtsSource>(),
    Protocol::of::<crate::protocols::socket_source::RtpSource>(),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_section_has_a_server() {
        let served: Vec<&str> = PROTOCOLS.iter().map(|protocol| protocol.section.title).collect();
        let declared: Vec<&str> = crate::config::protocols::sections().map(|section| section.title).collect();
        assert_eq!(served, declared);
    }
}
