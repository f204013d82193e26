//! Tests parsing of SDP from encoders and cameras, and round trips of tracks.
//!
//! FFmpeg 5.1 wrote `ffmpeg-*.sdp`, and GStreamer's rtspclientsink wrote `gstreamer.sdp`. The files named after cameras
//! and OBS are not captures; they imitate each vendor's known style.

use bytes::Bytes;
use proptest::prelude::*;

use super::*;
use crate::limits::TRACKS_MAX;
use crate::media::*;
use crate::time::ClockRate;

macro_rules! golden {
    ($name:literal) => {
        parse(include_bytes!(concat!("testdata/", $name, ".sdp"))).unwrap()
    };
}

/// Label, clock, payload type, control of each section.
fn summary(session: &SessionDescription) -> Vec<(&'static str, u32, u8, Option<&str>)> {
    let one = |m: &MediaDescription| (m.track.codec.label(), m.track.clock_rate.hertz(), m.payload_type);
    session.media.iter().map(|m| (one(m).0, one(m).1, one(m).2, m.control.as_deref())).collect()
}

#[test]
fn parses_ffmpeg_descriptions() {
    let cases = [
        (golden!("ffmpeg-h264"), ("H264", 90_000, 96)),
        (golden!("ffmpeg-h265"), ("H265", 90_000, 96)),
        (golden!("ffmpeg-vp8"), ("VP8", 90_000, 96)),
        (golden!("ffmpeg-vp9"), ("VP9", 90_000, 96)),
        (golden!("ffmpeg-mjpeg"), ("M-JPEG", 90_000, 26)),
        (golden!("ffmpeg-mpeg4"), ("MPEG-4 Video", 90_000, 96)),
        (golden!("ffmpeg-aac"), ("MPEG-4 Audio", 48_000, 97)),
        (golden!("ffmpeg-opus"), ("Opus", 48_000, 97)),
        (golden!("ffmpeg-mp3"), ("MPEG-1/2 Audio", 90_000, 14)),
        (golden!("ffmpeg-pcmu"), ("G711", 8000, 0)),
        (golden!("ffmpeg-pcma16"), ("G711", 16_000, 97)),
        (golden!("ffmpeg-l16"), ("LPCM", 48_000, 97)),
        (golden!("ffmpeg-g722"), ("G722", 8000, 9)),
        (golden!("ffmpeg-g726"), ("G726", 8000, 97)),
        (golden!("ffmpeg-speex"), ("Speex", 16_000, 97)),
        (golden!("ffmpeg-vorbis"), ("Vorbis", 48_000, 97)),
    ];
    for (session, (label, clock, payload_type)) in cases {
        assert_eq!(summary(&session), [(label, clock, payload_type, None)]);
        assert_ne!(session.media[0].port, 0);
    }
}

#[test]
fn extracts_parameter_sets_and_configs() {
    let session = golden!("obs");
    let [video, audio] = session.media.as_slice() else { panic!() };
    let Codec::H264(h264) = &video.track.codec else { panic!() };
    assert_eq!((h264.sps.len(), h264.sps[0][0], h264.pps.len(), h264.pps[0][0]), (1, 0x67, 1, 0x68));
    let Codec::Aac(aac) = &audio.track.codec else { panic!() };
    assert_eq!((aac.sample_rate, aac.channels, &aac.asc[..2]), (48_000, 2, &[0x11, 0x90][..]));
    assert_eq!((audio.control.as_deref(), audio.au_headers), (Some("streamid=1"), AuHeaderLengths::default()));
    let Codec::H265(h265) = golden!("ffmpeg-h265").media.remove(0).track.codec else { panic!() };
    assert_eq!((h265.vps[0][0], h265.sps[0][0], h265.pps[0][0]), (0x40, 0x42, 0x44));
    let Codec::Opus(opus) = golden!("ffmpeg-opus").media.remove(0).track.codec else { panic!() };
    assert_eq!(opus.channels, 2);
}

#[test]
fn parses_camera_descriptions() {
    let hikvision = golden!("hikvision");
    assert_eq!(hikvision.title, "Media Presentation");
    let base = "rtsp://192.168.1.64/Streaming/Channels/101";
    let controls = [1, 2].map(|track| format!("{base}/trackID={track}?transportmode=unicast"));
    assert_eq!(
        summary(&hikvision),
        [("H264", 90_000, 96, Some(controls[0].as_str())), ("G711", 8000, 8, Some(controls[1].as_str()))]
    );
    let dahua = golden!("dahua");
    assert_eq!(
        summary(&dahua),
        [
            ("H265", 90_000, 98, Some("trackID=0")),
            ("MPEG-4 Audio", 16_000, 97, Some("trackID=1")),
            ("Generic", 90_000, 107, Some("trackID=4")),
            ("G711", 8000, 8, Some("trackID=5"))
        ]
    );
    let back: Vec<bool> = dahua.media.iter().map(MediaDescription::is_back_channel).collect();
    assert_eq!(back, [false, false, false, true]);
    assert_eq!(dahua.media[2].track.kind(), Kind::Data);
    assert_eq!(golden!("axis").media.len(), 2);
    assert_eq!(summary(&golden!("gstreamer")), [("H264", 90_000, 96, Some("stream=0"))]);
    assert_eq!(summary(&golden!("reolink"))[1], ("MPEG-4 Audio", 16_000, 97, Some("trackID=2")));
}

#[test]
fn parses_multicast_address_and_port() {
    let session = golden!("live555-multicast");
    let media = &session.media[0];
    assert_eq!((media.track.codec.label(), media.track.kind(), media.port), ("MPEG-TS", Kind::Data, 1234));
    assert_eq!(media.address.as_deref(), Some("232.44.1.9"));
}

#[test]
fn malformed_lines_are_skipped() {
    let session = golden!("broken");
    assert_eq!(
        summary(&session),
        [("H264", 90_000, 96, None), ("Generic", 90_000, 96, None), ("G711", 8000, 0, Some("trackID=2"))]
    );
    assert_eq!(session.media[0].address.as_deref(), Some("10.0.0.1"));
    assert_eq!(parse(b"v=0\r\n"), Err(SdpError::NoMedia));
    assert_eq!(parse("m=video 0 RTP/AVP 96\n".repeat(TRACKS_MAX + 1).as_bytes()), Err(SdpError::TooManyTracks));
}

/// Parses a description with a video section followed by these lines.
fn video(lines: &str) -> SessionDescription {
    parse(format!("m=video 0 RTP/AVP 96\na=rtpmap:96 H264/90000\n{lines}").as_bytes()).unwrap()
}

#[test]
fn unused_lines_may_be_malformed() {
    for head in [
        "",
        "v=0\n",
        "o=Some body 0 0 IN IP4\n",
        "o=-\ns=\nt=now-\n",
        "c=IN \nt=0\nb=AS:x\n",
        "s\n=\nz=\n\u{feff}v=0\n",
    ] {
        let text = format!(
            "{head}m=video 0 RTP/AVP 96\na=rtpmap:96 H264/90000\na=control:t1\nm=meta 0 RTP/AVP 123\na=rtpmap:123 META /0\nm=text\n"
        );
        let session = parse(text.as_bytes()).unwrap();
        let known = [("H264", 90_000, 96, Some("t1")), ("Generic", 90_000, 123, None), ("Generic", 90_000, 96, None)];
        assert_eq!(summary(&session), known, "{head:?}");
        assert_eq!(session.sent(), [0, 1, 2]);
    }
}

#[test]
fn rtpmap_overrides_static_payload_type() {
    let read = |lines: &str| {
        let (label, clock, payload_type, _) = summary(&parse(lines.as_bytes()).unwrap())[0];
        (label, clock, payload_type)
    };
    let aac = "m=audio 0 RTP/AVP 0\na=rtpmap:0 mpeg4-generic/16000/2\n";
    assert_eq!(read(&format!("{aac}a=fmtp:0 config=1410\n")), ("MPEG-4 Audio", 16_000, 0));
    assert_eq!(read(aac), ("MPEG-4 Audio", 16_000, 0), "a missing config defaults to AAC-LC");
}

#[test]
fn only_back_channels_are_excluded() {
    let with = |video_way: &str, audio: &[&str]| {
        let audio = audio.iter().map(|way| format!("m=audio 0 RTP/AVP 0\n{way}\n")).collect::<String>();
        video(&format!("{video_way}\n{audio}")).sent()
    };
    assert_eq!(with("a=recvonly", &["a=recvonly", "a=sendonly"]), [0, 1], "ONVIF");
    assert_eq!(with("", &["a=sendonly"]), [0]);
    assert_eq!(with("a=sendonly", &[]), [0], "seen from the camera");
    assert_eq!(with("a=sendonly", &["a=sendonly"]), [0, 1]);
    assert_eq!(with("a=sendonly", &["a=recvonly"]), [0, 1]);
}

#[test]
fn handles_auxiliary_and_named_formats() {
    let read = |text: &str| {
        let session = parse(text.as_bytes()).unwrap();
        let (label, clock, payload_type, _) = summary(&session)[0];
        (label, clock, payload_type)
    };
    assert_eq!(read("m=video 9 RTP/AVP 97 96\na=rtpmap:97 rtx/90000\na=rtpmap:96 VP8/90000\n"), ("VP8", 90_000, 96));
    assert_eq!(read("m=application 0 RTP/AVP meta\na=rtpmap:98 SMPTE336M/90000\n"), ("KLV", 90_000, 98));
    assert_eq!(read("m=audio 0 RTP/AVP 101\na=rtpmap:101 telephone-event/8000\n"), ("Generic", 8000, 101));
}

#[test]
fn written_sdp_matches_golden() {
    let tracks = golden!("obs").media.into_iter().map(|media| media.track).collect();
    let tracks = Tracks::new(tracks).unwrap();
    let unicast = WriteDelivery::Unicast("0.0.0.0".parse().unwrap());
    let text = write(&WriteParams { title: "cam", tracks: &tracks, delivery: unicast });
    assert_eq!(
        text,
        "v=0\r\no=- 0 0 IN IP4 0.0.0.0\r\ns=cam\r\nc=IN IP4 0.0.0.0\r\nt=0 0\r\na=control:*\r\n\
         m=video 0 RTP/AVP 96\r\na=rtpmap:96 H264/90000\r\n\
         a=fmtp:96 packetization-mode=1; sprop-parameter-sets=Z2QADazZQUH7ARAAAAMAEAAAAwMg8UKZYA==,aOvjyyLA; \
         profile-level-id=64000D\r\na=control:trackID=0\r\n\
         m=audio 0 RTP/AVP 97\r\na=rtpmap:97 mpeg4-generic/48000/2\r\n\
         a=fmtp:97 streamtype=5; profile-level-id=1; mode=AAC-hbr; sizelength=13; indexlength=3; indexdeltalength=3; \
         config=119056e500\r\na=control:trackID=1\r\n"
    );
    let group = WriteDelivery::Multicast { address: "224.1.0.2".parse().unwrap(), ttl: 16, ports: &[8002, 8004] };
    let text = write(&WriteParams { title: "a\r\nm=x", tracks: &tracks, delivery: group });
    assert!(text.contains("c=IN IP4 224.1.0.2/16\r\n") && text.contains("\r\nm=audio 8004 RTP/AVP 97\r\n"));
    assert_eq!(text.matches("\r\nm=").count(), 2);
}

fn any_track() -> impl Strategy<Value = Track> {
    let nal = |header: u8| {
        // Avoid zeros, because a NAL unit never contains a start code.
        prop::collection::vec(1u8.., 4..40).prop_map(move |rest| Bytes::from([&[header], &rest[..]].concat()))
    };
    let nals = move |header| prop::collection::vec(nal(header), 0..3);
    let audio = (1u8..3, prop::sample::select(vec![8000u32, 16_000, 44_100, 48_000]));
    let with = |codec: Codec, clock: u32| Track { codec, clock_rate: ClockRate::new(clock).unwrap() };
    let opaque = |kind, label, payload_type, rtpmap: Option<&str>, fmtp: Option<&str>| {
        Codec::Opaque(OpaqueConfig {
            kind,
            label,
            payload_type,
            rtpmap: rtpmap.map(str::to_owned),
            fmtp: fmtp.map(str::to_owned),
            in_band: None,
        })
    };
    prop_oneof![
        (nals(0x67), nals(0x68)).prop_map(move |(sps, pps)| with(Codec::H264(H264Config { sps, pps }), 90_000)),
        (nals(0x40), nals(0x42), nals(0x44))
            .prop_map(move |(vps, sps, pps)| with(Codec::H265(H265Config { vps, sps, pps }), 90_000)),
        Just(with(Codec::Av1(Av1Config::default()), 90_000)),
        Just(with(Codec::Vp8(Vp8Config::default()), 90_000)),
        (0u8..4).prop_map(move |profile| with(Codec::Vp9(Vp9Config { profile, ..Default::default() }), 90_000)),
        (1u8..3).prop_map(move |channels| with(Codec::Opus(OpusConfig { channels }), 48_000)),
        Just(with(Codec::MpegAudio(MpegAudioConfig::default()), 90_000)),
        Just(with(
            Codec::Aac(AacConfig { asc: Bytes::from_static(&[0x12, 0x10]), sample_rate: 44_100, channels: 2 }),
            44_100
        )),
        (1u8..7).prop_map(move |channels| with(Codec::Ac3(Ac3Config { sample_rate: 48_000, channels }), 48_000)),
        (audio.clone(), any::<bool>()).prop_map(move |((channels, sample_rate), a)| {
            let law = if a { G711Law::A } else { G711Law::Mu };
            with(Codec::G711(law, AudioLayout { sample_rate, channels }), sample_rate)
        }),
        (audio, prop::sample::select(vec![8u8, 16, 24])).prop_map(move |((channels, sample_rate), bit_depth)| {
            with(Codec::Lpcm(LpcmConfig { bit_depth, sample_rate, channels }), sample_rate)
        }),
        Just(with(opaque(Kind::Data, "MPEG-TS", 33, None, None), 90_000)),
        Just(with(opaque(Kind::Video, "M-JPEG", 26, Some("JPEG/90000"), None), 90_000)),
        Just(with(opaque(Kind::Data, "KLV", 96, Some("SMPTE336M/90000"), None), 90_000)),
        Just(with(opaque(Kind::Audio, "Opus", 96, Some("multiopus/48000/6"), Some("num_streams=4; x=0,4,1")), 48_000)),
        Just(with(opaque(Kind::Video, "Generic", 96, None, Some("a;;b=c")), 90_000)),
    ]
}

proptest! {
    #[test]
    fn tracks_round_trip(tracks in prop::collection::vec(any_track(), 1..5)) {
        let tracks = Tracks::new(tracks).unwrap();
        let delivery = WriteDelivery::Unicast("::".parse().unwrap());
        let session = parse(write(&WriteParams { title: "", tracks: &tracks, delivery }).as_bytes()).unwrap();
        prop_assert_eq!(session.media.len(), tracks.len());
        for ((id, track), media) in tracks.iter().zip(session.media) {
            let mut wanted = track.clone();
            // A dynamic payload type belongs to the description, not to the track.
            if let Codec::Opaque(opaque) = &mut wanted.codec {
                opaque.payload_type = payload_type(id, track);
            }
            // Only the first parameter set of each kind is written.
            match &mut wanted.codec {
                Codec::H264(sets) => [&mut sets.sps, &mut sets.pps].into_iter().for_each(|sets| sets.truncate(1)),
                Codec::H265(sets) => {
                    [&mut sets.vps, &mut sets.sps, &mut sets.pps].into_iter().for_each(|sets| sets.truncate(1));
                }
                _ => {}
            }
            prop_assert_eq!(&media.track, &wanted);
            prop_assert_eq!(media.payload_type, payload_type(id, track));
            prop_assert_eq!(media.control, Some(format!("trackID={}", id.0)));
        }
    }

    #[test]
    fn arbitrary_bytes_do_not_panic(bytes in prop::collection::vec(any::<u8>(), 0..512)) {
        let _ = parse(&bytes);
        let _ = parse(&[b"m=audio 0 RTP/AVP 96\r\na=rtpmap:96 ", &bytes[..]].concat());
    }

    #[test]
    fn mangled_descriptions_do_not_panic(at in 0usize..900, with in any::<u8>(), cut in 0usize..900) {
        let mut bytes = include_bytes!("testdata/dahua.sdp").to_vec();
        if let Some(byte) = bytes.get_mut(at) {
            *byte = with;
        }
        bytes.truncate(cut.max(at));
        if let Ok(session) = parse(&bytes) {
            let tracks = Tracks::new(session.media.into_iter().map(|media| media.track).collect()).unwrap();
            let delivery = WriteDelivery::Unicast("0.0.0.0".parse().unwrap());
            let again = parse(write(&WriteParams { title: "", tracks: &tracks, delivery }).as_bytes());
            prop_assert!(again.is_ok());
        }
    }
}

#[test]
fn missing_clock_rate_is_that_of_the_codec() {
    let aac = Some("mode=AAC-hbr;config=1408");
    for (map, fmtp, expected) in [
        ("MPEG4-GENERIC", aac, ("MPEG-4 Audio", 16_000)),
        ("MPEG4-GENERIC/0", aac, ("MPEG-4 Audio", 16_000)),
        ("PCMA", None, ("G711", 8_000)),
        ("G726-32", None, ("G726", 8_000)),
    ] {
        let track = track_of(Kind::Audio, 97, map, fmtp);
        assert_eq!((track.codec.label(), track.clock_rate.hertz()), expected, "{map}");
    }
}
