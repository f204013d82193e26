//! The only place that imports the protocols. A new protocol needs a line here; port flags and metric groups name
//! the protocols separately.

use weft_serve::server::Protocol;

/// A server for each section of [`weft_config::protocols`].
pub(super) static PROTOCOLS: &[Protocol] = &[
    Protocol::of::<weft_rtsp::RtspServer>(),
    Protocol::of::<weft_rtmp::RtmpServer>(),
    Protocol::of::<weft_hls::HlsServer>(),
    Protocol::of::<weft_webrtc::WebrtcServer>(),
    Protocol::of::<weft_srt::SrtServer>(),
    #[cfg(feature = "moq")]
    Protocol::of::<weft_moq::MoqServer>(),
    Protocol::of::<weft_socket_source::MpegtsSource>(),
    Protocol::of::<weft_socket_source::RtpSource>(),
    Protocol::of::<weft_rpi_camera::CameraSource>(),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_section_has_a_server() {
        let served: Vec<&str> = PROTOCOLS.iter().map(|protocol| protocol.section.title).collect();
        let declared: Vec<&str> = weft_config::protocols::sections().map(|section| section.title).collect();
        assert_eq!(served, declared);
    }
}
