//! The codecs that a source or forward offers (those that `proto` parses), with their feedback types and header extensions.

use rtc::rtp_transceiver::rtp_sender::{
    RTCPFeedback, RTCRtpCodec, RTCRtpCodecParameters, RTCRtpHeaderExtensionCapability, RtpCodecKind,
};
use webrtc::error::Error;
use webrtc::peer_connection::MediaEngine;
use weft_proto::media::Codec;
use weft_proto::rtp::extension::{MID, TRANSPORT_SEQUENCE};
use weft_proto::time::ClockRate;
use weft_proto::webrtc::description::PayloadParams;
use weft_proto::webrtc::negotiate::chosen_for;

/// Name and parameters. Several H.264 profiles are listed for servers that match on them. Each is also offered with
/// RTX.
const VIDEO: [(&str, &str); 12] = [
    ("H264", "level-asymmetry-allowed=1;packetization-mode=1;profile-level-id=42e01f"),
    ("H264", "level-asymmetry-allowed=1;packetization-mode=1;profile-level-id=42001f"),
    ("H264", "level-asymmetry-allowed=1;packetization-mode=1;profile-level-id=4d001f"),
    ("H264", "level-asymmetry-allowed=1;packetization-mode=1;profile-level-id=64001f"),
    ("H265", "level-id=180;profile-id=1;tier-flag=0;tx-mode=SRST"),
    ("H265", "level-id=180;profile-id=2;tier-flag=0;tx-mode=SRST"),
    ("AV1", ""),
    ("VP9", "profile-id=0"),
    ("VP9", "profile-id=1"),
    ("VP9", "profile-id=2"),
    ("VP9", "profile-id=3"),
    ("VP8", ""),
];

/// Payload type, name, clock rate, channels, parameters. Without `stereo`, servers downmix to mono (RFC 7587 section
/// 6.1).
const AUDIO: [(u8, &str, u32, u16, &str); 22] = [
    (120, "opus", 48_000, 2, "minptime=10;useinbandfec=1;stereo=1;sprop-stereo=1"),
    (9, "G722", 8_000, 1, ""),
    (0, "PCMU", 8_000, 1, ""),
    (8, "PCMA", 8_000, 1, ""),
    (121, "PCMU", 8_000, 2, ""),
    (122, "PCMA", 8_000, 2, ""),
    // Channel order as in RFC 7845 section 5.1.1.2.
    (35, "multiopus", 48_000, 3, "channel_mapping=0,2,1;num_streams=2;coupled_streams=1"),
    (36, "multiopus", 48_000, 4, "channel_mapping=0,1,2,3;num_streams=2;coupled_streams=2"),
    (37, "multiopus", 48_000, 5, "channel_mapping=0,4,1,2,3;num_streams=3;coupled_streams=2"),
    (38, "multiopus", 48_000, 6, "channel_mapping=0,4,1,2,3,5;num_streams=4;coupled_streams=2"),
    (39, "multiopus", 48_000, 7, "channel_mapping=0,4,1,2,3,5,6;num_streams=4;coupled_streams=3"),
    (40, "multiopus", 48_000, 8, "channel_mapping=0,6,1,2,3,4,5,7;num_streams=5;coupled_streams=3"),
    (41, "L16", 48_000, 2, ""),
    (42, "L16", 48_000, 1, ""),
    (43, "L16", 44_100, 2, ""),
    (44, "L16", 44_100, 1, ""),
    (45, "L16", 32_000, 2, ""),
    (46, "L16", 32_000, 1, ""),
    (47, "L16", 16_000, 2, ""),
    (48, "L16", 16_000, 1, ""),
    (49, "L16", 8_000, 2, ""),
    (50, "L16", 8_000, 1, ""),
];

/// The first video payload type. Each codec takes two: one for media and the next for RTX.
const VIDEO_TYPES: u8 = 96;

/// The format in which a track is sent; `None` if WebRTC cannot carry it.
pub(crate) fn format_of(codec: &Codec) -> Option<PayloadParams> {
    // Every server takes the first H.264 profile, and decoders follow the stream's own.
    let video = (0u8..).zip(VIDEO).filter(|(place, (name, _))| *place == 0 || *name != "H264");
    let video = video.map(|(place, (name, fmtp))| (VIDEO_TYPES + 2 * place, name, 90_000, 0, fmtp));
    let format = |(payload_type, name, clock_rate, channels, fmtp): (u8, &str, u32, u16, &str)| PayloadParams {
        payload_type,
        encoding: name.to_owned(),
        clock_rate,
        channels: channels as u8,
        // Stereo is added if the track has it.
        fmtp: if matches!(codec, Codec::Opus(_)) { String::new() } else { fmtp.to_owned() },
        feedback: Vec::new(),
    };
    // Only the formats of these codecs depend on the clock rate.
    let rate = match codec {
        Codec::G711(_, layout) => ClockRate::new(layout.sample_rate)?,
        Codec::Lpcm(lpcm) => ClockRate::new(lpcm.sample_rate)?,
        _ => ClockRate::VIDEO,
    };
    chosen_for(codec, rate, &video.chain(AUDIO).map(format).collect::<Vec<_>>())
}

/// A media engine with all offered codecs.
pub(super) fn offered() -> Result<MediaEngine, Error> {
    let mut engine = MediaEngine::default();
    let feedback = |words: &[(&str, &str)]| -> Vec<RTCPFeedback> {
        words
            .iter()
            .map(|(typ, parameter)| RTCPFeedback { typ: (*typ).into(), parameter: (*parameter).into() })
            .collect()
    };
    let video_feedback = feedback(&[("nack", ""), ("nack", "pli"), ("ccm", "fir"), ("transport-cc", "")]);
    for (place, (name, fmtp)) in (0u8..).zip(VIDEO) {
        let payload_type = VIDEO_TYPES + 2 * place;
        let mut register = |name: &str, sdp_fmtp_line: String, payload_type: u8, rtcp_feedback: Vec<RTCPFeedback>| {
            let mime_type = format!("video/{name}");
            let rtp_codec = RTCRtpCodec { mime_type, clock_rate: 90_000, channels: 0, sdp_fmtp_line, rtcp_feedback };
            engine.register_codec(RTCRtpCodecParameters { rtp_codec, payload_type }, RtpCodecKind::Video)
        };
        register(name, fmtp.to_owned(), payload_type, video_feedback.clone())?;
        register("rtx", format!("apt={payload_type}"), payload_type + 1, Vec::new())?;
    }
    for (payload_type, name, clock_rate, channels, fmtp) in AUDIO {
        let rtp_codec = RTCRtpCodec {
            mime_type: format!("audio/{name}"),
            clock_rate,
            channels,
            sdp_fmtp_line: fmtp.to_owned(),
            rtcp_feedback: feedback(&[("transport-cc", "")]),
        };
        engine.register_codec(RTCRtpCodecParameters { rtp_codec, payload_type }, RtpCodecKind::Audio)?;
    }
    for kind in [RtpCodecKind::Video, RtpCodecKind::Audio] {
        for uri in [MID, TRANSPORT_SEQUENCE] {
            engine.register_header_extension(RTCRtpHeaderExtensionCapability { uri: uri.to_owned() }, kind, None)?;
        }
    }
    Ok(engine)
}
