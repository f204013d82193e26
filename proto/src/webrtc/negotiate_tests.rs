use super::super::description::{self, RemoteDescription};
use super::*;
use crate::media::{AacConfig, Codec, H264Config, OpusConfig, Vp9Config};
use crate::time::ClockRate;

const HEAD: &str = "v=0\r\no=- 1 2 IN IP4 127.0.0.1\r\ns=-\r\nt=0 0\r\na=group:BUNDLE 0 1 2\r\na=ice-ufrag:u\r\na=ice-pwd:p\r\n\
a=fingerprint:sha-256 0A:1B:2C:3D:4E:5F:60:71:82:93:A4:B5:C6:D7:E8:F9:0A:1B:2C:3D:4E:5F:60:71:82:93:A4:B5:C6:D7:E8:F9\r\n";

const VIDEO: &str = "m=video 9 UDP/TLS/RTP/SAVPF 96 97 98 99 102 103\r\na=mid:0\r\na=rtcp-mux\r\na=recvonly\r\n\
a=extmap:3 http://www.ietf.org/id/draft-holmer-rmcat-transport-wide-cc-extensions-01\r\na=extmap:9 urn:nobody:knows\r\n\
a=rtpmap:96 VP8/90000\r\na=rtcp-fb:96 nack\r\na=rtcp-fb:96 ccm fir\r\na=rtcp-fb:96 something\r\na=rtpmap:97 rtx/90000\r\na=fmtp:97 apt=96\r\n\
a=rtpmap:98 H264/90000\r\na=fmtp:98 packetization-mode=0;profile-level-id=640c1f\r\n\
a=rtpmap:99 H264/90000\r\na=fmtp:99 packetization-mode=1;profile-level-id=42e01f\r\n\
a=rtpmap:102 H264/90000\r\na=fmtp:102 packetization-mode=1;profile-level-id=640c1f\r\na=rtpmap:103 rtx/90000\r\na=fmtp:103 apt=102\r\n";

const AUDIO: &str = "m=audio 9 UDP/TLS/RTP/SAVPF 111 9 8 120\r\na=mid:1\r\na=rtcp-mux\r\na=recvonly\r\n\
a=rtpmap:111 opus/48000/2\r\na=fmtp:111 minptime=10\r\na=rtpmap:8 PCMA/8000\r\na=rtpmap:120 multiopus/48000/6\r\n\
a=fmtp:120 channel_mapping=0,4,1,2,3,5;coupled_streams=2;num_streams=4\r\n";

fn offer(sections: &[&str]) -> RemoteDescription {
    description::parse([&[HEAD], sections].concat().concat().as_bytes()).unwrap()
}

fn h264(profile: u8) -> Track {
    let sps = vec![bytes::Bytes::from(vec![0x67, profile, 0, 31])];
    Track { codec: Codec::H264(H264Config { sps, pps: Vec::new() }), clock_rate: ClockRate::VIDEO }
}

fn audio_track(codec: Codec) -> Track {
    Track { codec, clock_rate: ClockRate::new(48_000).unwrap() }
}

fn opus(channels: u8) -> Track {
    audio_track(Codec::Opus(OpusConfig { channels }))
}

fn aac() -> Track {
    audio_track(Codec::Aac(AacConfig { asc: bytes::Bytes::new(), sample_rate: 48_000, channels: 2 }))
}

fn read(sections: &[&str], tracks: Vec<Track>) -> ReadNegotiation {
    reading(&offer(sections), &Tracks::new(tracks).unwrap())
}

#[test]
fn reader_tracks_use_offered_payload_types() {
    let agreed = read(&[VIDEO, AUDIO], vec![opus(2), h264(0x64)]);
    let [video, audio] = &agreed.negotiated[..] else { panic!("{agreed:?}") };
    assert_eq!((video.track, video.section, audio.track, audio.section), (TrackId(1), 0, TrackId(0), 1));
    assert_eq!(
        (video.format.payload_type, video.format.rtx_payload_type),
        (102, Some(103)),
        "the stream's own profile"
    );
    assert_eq!(video.format.extensions.transport_sequence, Some(3));
    let media = agreed.sections[1].media.as_ref().unwrap();
    assert_eq!(media.payloads[0].fmtp, "minptime=10;stereo=1;sprop-stereo=1");
    assert!(media.sends && !media.receives && agreed.left_out.is_empty());
    assert_eq!(agreed.sections[0].media.as_ref().unwrap().extensions.len(), 1, "unknown extensions are omitted");
}

#[test]
fn playout_delay_is_limited_only_without_audio() {
    let video = format!("{VIDEO}a=extmap:5 {PLAYOUT_DELAY}\r\n");
    let id = |sections: &[&str], audio| {
        read(sections, vec![h264(0x64), audio]).negotiated[0].format.extensions.playout_delay
    };
    assert_eq!(id(&[&video, AUDIO], opus(2)), None);
    assert_eq!(id(&[&video, AUDIO], aac()), Some(5));
    assert_eq!(id(&[&video], opus(2)), Some(5));
}

#[test]
fn capture_time_is_answered_only_if_offered() {
    let offered = format!("{VIDEO}a=extmap:9 {ABS_CAPTURE_TIME}\r\n");
    for (section, id) in [(offered.as_str(), Some(9)), (VIDEO, None)] {
        let agreed = read(&[section], vec![h264(0x42)]);
        assert_eq!(agreed.negotiated[0].format.extensions.capture_time, id);
        let answered = &agreed.sections[0].media.as_ref().unwrap().extensions;
        assert_eq!(answered.iter().find(|it| it.uri == ABS_CAPTURE_TIME).map(|it| it.id), id);
    }
}

#[test]
fn h264_needs_matching_mode_not_profile() {
    let agreed = read(&[VIDEO], vec![h264(0x4d)]);
    assert_eq!(agreed.negotiated[0].format.payload_type, 99);
    let single = VIDEO.replace("packetization-mode=1", "packetization-mode=0");
    assert!(read(&[&single], vec![h264(0x4d)]).negotiated.is_empty());
}

#[test]
fn h264_without_mode_is_last_resort() {
    let short = "m=video 9 UDP/TLS/RTP/SAVPF 104 105\r\na=mid:0\r\na=rtcp-mux\r\na=recvonly\r\na=rtpmap:104 H264/90000\r\n\
a=rtpmap:105 H264/90000\r\na=fmtp:105 packetization-mode=1;profile-level-id=42e01f\r\n";
    let agreed = |section: &str| {
        let agreed = read(&[section], vec![h264(0x64)]);
        agreed.negotiated.first().map(|mapping| mapping.format.payload_type)
    };
    assert_eq!(agreed(short), Some(105), "an explicit mode is preferred");
    assert_eq!(agreed(&short.replace("packetization-mode=1", "packetization-mode=0")), Some(104));
    assert_eq!(agreed(&short.replace("a=fmtp:105 packetization-mode=1;profile-level-id=42e01f\r\n", "")), Some(104));
}

#[test]
fn unsupported_tracks_are_omitted() {
    let agreed = read(&[VIDEO, AUDIO], vec![h264(0x42), aac()]);
    assert_eq!((agreed.negotiated.len(), agreed.left_out), (1, vec![TrackId(1)]));
    assert_eq!(agreed.sections[1].media, None);
    let vp9 =
        Track { codec: Codec::Vp9(Vp9Config { profile: 2, ..Vp9Config::default() }), clock_rate: ClockRate::VIDEO };
    assert!(read(&[VIDEO], vec![vp9]).negotiated.is_empty());
}

#[test]
fn unused_first_section_stays_inactive() {
    let agreed = read(&[VIDEO, AUDIO], vec![opus(2)]);
    assert_eq!(agreed.negotiated.iter().map(|mapping| mapping.section).collect::<Vec<_>>(), [1]);
    let media = agreed.sections[0].media.as_ref().unwrap();
    assert!(!media.sends && !media.receives, "{media:?}");
    assert_eq!(media.payloads[0].payload_type, 96, "the answer must list an offered codec");
    let refused = VIDEO.replace("m=video 9", "m=video 0");
    assert_eq!(read(&[&refused, AUDIO], vec![opus(2)]).sections[0].media, None);
}

#[test]
fn two_video_tracks_use_two_sections() {
    let second = VIDEO.replace("mid:0", "mid:2");
    let agreed = read(&[VIDEO, AUDIO, &second], vec![h264(0x42), h264(0x64)]);
    let places: Vec<_> = agreed.negotiated.iter().map(|mapping| (mapping.track.0, mapping.section)).collect();
    assert_eq!(places, [(0, 0), (1, 2)]);
}

#[test]
fn multichannel_opus_matches_by_layout() {
    let carried = |fmtp: &str| {
        let track = crate::sdp::track_of(Kind::Audio, 96, "multiopus/48000/6", Some(fmtp));
        read(&[AUDIO], vec![track]).negotiated.first().map(|mapping| mapping.format.payload_type)
    };
    assert_eq!(carried("num_streams=4;coupled_streams=2;channel_mapping=0,4,1,2,3,5"), Some(120));
    assert_eq!(carried("num_streams=6;coupled_streams=0;channel_mapping=0,1,2,3,4,5"), None);
}

#[test]
fn publisher_gets_its_preferred_codec() {
    let agreed = publishing(&description::parse(description::tests::PUBLISHER.as_bytes()).unwrap());
    let [audio, video] = &agreed.negotiated[..] else { panic!("{agreed:?}") };
    assert_eq!((audio.track.codec.label(), video.track.codec.label()), ("Opus", "VP8"));
    assert_eq!((video.source, video.repeat), (Some(2_231_627_014), Some(632_943_048)));
    assert!(video.format.nack && video.format.pli && video.format.transport_cc);
    let payloads = &agreed.sections[1].media.as_ref().unwrap().payloads;
    assert_eq!(payloads.iter().map(|payload| payload.payload_type).collect::<Vec<_>>(), [96, 97]);
}

#[test]
fn simulcast_layers_become_separate_tracks() {
    let agreed = publishing(&description::parse(description::tests::OTHERS.as_bytes()).unwrap());
    let layers: Vec<_> = agreed.negotiated.iter().map(|mapping| mapping.layer.as_deref()).collect();
    assert_eq!(layers, [Some("h"), Some("l")]);
    assert_eq!(agreed.sections[0].media.as_ref().unwrap().layers, ["h", "l"]);
    assert!(agreed.sections[1].media.is_none() && agreed.sections[2].media.is_none());
}

#[test]
fn metadata_uses_data_channels() {
    let klv = crate::sdp::track_of(Kind::Data, 97, "smpte336m/90000", None);
    let data = "m=application 9 UDP/DTLS/SCTP webrtc-datachannel\r\na=mid:2\r\na=sctp-port:5000\r\n";
    let agreed = read(&[VIDEO, AUDIO, data], vec![klv.clone(), h264(0x42)]);
    assert_eq!((agreed.data, agreed.left_out.len()), (vec![TrackId(0)], 0));
    assert!(agreed.sections[2].media.is_some());
    let without = read(&[VIDEO, AUDIO, data], vec![h264(0x42)]);
    assert!(without.sections[2].media.is_none(), "there is no metadata track");
    assert_eq!(read(&[VIDEO], vec![klv, h264(0x42)]).left_out, [TrackId(0)]);
}

#[test]
fn received_payload_types_select_codecs() {
    let answer = offer(&[&VIDEO.replace("recvonly", "sendonly"), &AUDIO.replace("recvonly", "sendonly")]);
    let negotiated = |received: &[u8]| -> Vec<(usize, u8)> {
        receiving(&answer, received).iter().map(|mapping| (mapping.section, mapping.format.payload_type)).collect()
    };
    assert_eq!(negotiated(&[8, 102]), [(0, 102), (1, 8)]);
    assert_eq!(negotiated(&[99]), [(0, 99)], "no audio was received");
    assert_eq!(negotiated(&[77]), []);
    assert_eq!(receiving(&answer, &[102])[0].format.rtx_payload_type, Some(103));
}
