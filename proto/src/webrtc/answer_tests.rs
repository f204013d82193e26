use super::super::description::{self, SectionKind};
use super::*;

fn h264() -> PayloadParams {
    PayloadParams {
        payload_type: 103,
        encoding: "H264".into(),
        clock_rate: 90_000,
        channels: 1,
        fmtp: "level-asymmetry-allowed=1;packetization-mode=1;profile-level-id=42e01f".into(),
        feedback: vec!["nack".into(), "nack pli".into(), "transport-cc".into()],
    }
}

fn opus() -> PayloadParams {
    PayloadParams {
        payload_type: 111,
        encoding: "opus".into(),
        clock_rate: 48_000,
        channels: 2,
        fmtp: String::new(),
        feedback: Vec::new(),
    }
}

fn sections() -> Vec<LocalSection> {
    let source = SsrcAttributes { ssrc: 7, repeat: Some(8), cname: "cam".into(), track: "video".into() };
    let rtx =
        PayloadParams { payload_type: 104, encoding: "rtx".into(), fmtp: "apt=103".into(), feedback: vec![], ..h264() };
    let extension = ExtMap { id: 3, uri: "urn:ietf:params:rtp-hdrext:sdes:mid".into() };
    let video = LocalMedia {
        sends: true,
        payloads: vec![h264(), rtx],
        extensions: vec![extension],
        source: Some(source),
        ..LocalMedia::default()
    };
    let layered = LocalMedia {
        receives: true,
        payloads: vec![opus()],
        layers: vec!["h".into(), "l".into()],
        ..LocalMedia::default()
    };
    [("g", SectionKind::Audio, None), ("v", SectionKind::Video, Some(video)), ("a", SectionKind::Audio, Some(layered))]
        .into_iter()
        .chain([("d", SectionKind::Data, Some(LocalMedia::default()))])
        .map(|(mid, kind, media)| LocalSection { mid: mid.into(), kind, media, offered: Some(opus()) })
        .collect()
}

fn written(sections: &[LocalSection]) -> String {
    let credentials = IceCredentials { ufrag: "abcd".into(), password: "0123456789012345678901".into() };
    let candidates = [
        Candidate::udp("192.0.2.1:8189".parse().unwrap()),
        Candidate::reflexive("198.51.100.1:9000".parse().unwrap(), "192.0.2.1:8189".parse().unwrap()),
        Candidate::tcp("[2001:db8::1]:8189".parse().unwrap()),
        Candidate::relayed("203.0.113.5:49152".parse().unwrap(), "198.51.100.1:9001".parse().unwrap()),
    ];
    let description = LocalDescription {
        session: 42,
        credentials: &credentials,
        is_lite: true,
        fingerprint: Fingerprint([0xab; 32]),
        setup: DtlsSetup::Passive,
        candidates: &candidates,
        sections,
    };
    description.to_string()
}

#[test]
fn description_round_trips() {
    let text = written(&sections());
    let read = description::parse(text.as_bytes()).unwrap();
    let transport = &read.transport;
    assert!(
        transport.is_lite && transport.setup == DtlsSetup::Passive && transport.fingerprint.0 == [0xab; 32],
        "{text}"
    );
    assert_eq!(transport.credentials.ufrag, "abcd");
    let [refused, video, audio, data] = &read.sections[..] else { panic!("{text}") };
    assert_eq!(refused.payloads, [opus()], "{text}");
    assert!(refused.is_refused && !video.is_refused && data.kind == SectionKind::Data, "{text}");
    assert_eq!((video.sends, video.receives, audio.sends, audio.receives), (true, false, false, true));
    assert_eq!(video.payloads[0], h264());
    assert_eq!(
        (video.payloads[1].repeats(), &video.repeats[..], &video.sources[..]),
        (Some(103), &[(7, 8)][..], &[7, 8][..])
    );
    assert_eq!(audio.payloads, [opus()]);
    assert_eq!(video.extensions.len(), 1);
    assert!(text.contains("a=simulcast:recv h;l\r\n") && text.contains("a=group:BUNDLE v a d\r\n"), "{text}");
}

#[test]
fn candidates_repeat_in_first_active_section() {
    let kept = LocalMedia { payloads: vec![h264()], ..LocalMedia::default() };
    let kept = LocalSection { mid: "k".into(), kind: SectionKind::Video, media: Some(kept), offered: None };
    let text = written(&[&[kept], &sections()[1..]].concat());
    let with: Vec<bool> = text.split("m=").skip(1).map(|section| section.contains("a=candidate:")).collect();
    assert_eq!(with, [true, true, false, false], "{text}");
}

#[test]
fn candidates_are_listed_once_with_priorities() {
    let text = written(&sections());
    let lines: Vec<&str> = text.lines().filter_map(|line| line.strip_prefix("a=candidate:")).collect();
    assert_eq!(
        lines,
        [
            "1 1 udp 2130706431 192.0.2.1 8189 typ host",
            "2 1 udp 1694498559 198.51.100.1 9000 typ srflx raddr 192.0.2.1 rport 8189",
            "3 1 tcp 1526726143 2001:db8::1 8189 typ host tcptype passive",
            "4 1 udp 16776447 203.0.113.5 49152 typ relay raddr 198.51.100.1 rport 9001",
        ]
    );
    assert_eq!(text.matches("a=end-of-candidates").count(), 1);
    let candidates = text.find("a=candidate").unwrap();
    assert!(text.find("m=video").unwrap() < candidates && candidates < text.rfind("m=audio").unwrap(), "{text}");
}
