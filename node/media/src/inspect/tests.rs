//! Tests of the meter and the advice with synthetic frames.

use bytes::Bytes;
use weft_proto::media::{Codec, H264Config, Payload, Track, TrackId, Tracks, Unit};
use weft_proto::time::ClockRate;

use super::meter::TrackMeter;
use super::*;
use crate::testing::{SDP, TestFabric, cam, frame, session_info};

/// Measures 160 frames at 25 fps: 1,000 bytes each, 11,000 for keyframes. `times` returns dts and pts in frame units.
fn video(group: i64, times: impl Fn(i64) -> (i64, i64)) -> TrackReport {
    let track = Track { codec: Codec::H264(H264Config::default()), clock_rate: ClockRate::VIDEO };
    let mut meter = TrackMeter::default();
    for number in 0..160 {
        let ((dts, pts), random_access) = (times(number), number % group == 0);
        let payload = Payload::single(Bytes::from(vec![0; if random_access { 11_000 } else { 1000 }]));
        let (dts, pts, captured) = (dts * 3600, pts * 3600, None);
        meter.add(
            &track,
            &Unit { track: TrackId(0), pts, dts, captured, random_access, discardable: false, marker: false, payload },
        );
    }
    meter.report(&track)
}

fn audio(codec: &str) -> TrackReport {
    TrackReport { kind: "audio".into(), codec: codec.into(), frames: 1, ..TrackReport::default() }
}

#[test]
fn rates_cover_whole_gops() {
    for squeezed in [0, 40] {
        let report = video(50, |n| (n.max(squeezed), n.max(squeezed)));
        assert_eq!((report.frame_rate, report.keyframe_interval, report.stuck_frames), (Some(25.0), Some(2.0), 0));
        assert_eq!(report.bits_per_second, Some(240_000));
    }
}

#[test]
fn each_fault_gets_one_finding() {
    let good = || video(50, |n| (n, n));
    let both = |n| (n, n);
    for (tracks, expected) in [
        (vec![good(), audio("MPEG-4 Audio"), audio("Opus")], ""),
        (vec![audio("MPEG-4 Audio")], "WebRTC cannot carry AAC"),
        (vec![audio("G711")], "cannot play G711"),
        (vec![video(500, both)], "keyframes are 6.4 s or more apart"),
        (vec![video(50, |n| (n, (n ^ 1) + 1))], "B-frames"),
        (vec![video(50, |n| both(if n < 70 { n } else { n + 24 }))], "jump ahead by up to 1.0 s"),
        (vec![video(50, |n| both(if n < 70 { n } else { (n - 10).max(69) }))], "10 video frames repeat"),
        (vec![TrackReport { profile: Some("High 4:2:2".into()), ..good() }], "profile High 4:2:2"),
        (vec![TrackReport { width: Some(3840), height: Some(2160), ..good() }], "3840x2160"),
        (vec![TrackReport { codec: "M-JPEG".into(), ..good() }], "no video"),
        (vec![TrackReport { frames: 0, ..good() }], "announced"),
    ] {
        let found = advice::findings(&StreamReport { tracks, ..StreamReport::default() });
        assert_eq!(found.len(), usize::from(!expected.is_empty()), "{expected}: {found:?}");
        assert!(found.iter().all(|finding| finding.problem.contains(expected)), "{expected}: {found:?}");
    }
}

#[test]
fn counts_loss_and_clock_jumps() {
    actix_rt::System::new().block_on(async {
        let node = TestFabric::start("");
        let mut publication = crate::testing::publish(&node.fabric).await;
        let publish = async {
            for number in 0..20 {
                sleep(Duration::from_millis(20)).await;
                publication.lose(u32::from(number == 5) * 3);
                let (unit, leap) = (frame(number), if number < 10 { 0 } else { 100_000_000 });
                publication.push(Unit { dts: unit.dts + leap, pts: unit.pts + leap, ..unit });
                publication.flush().unwrap();
            }
        };
        let report =
            tokio::join!(watch(&node.fabric, &node.conversions, cam(), Duration::from_secs(1)), publish).0.unwrap();
        assert_eq!((report.tracks[0].frames, report.lost_frames, report.clock_leaps), (20, 3, 1));
    });
}

#[test]
fn frames_before_keyframe_are_not_loss() {
    // The first 10 of 20 frames are in the backlog, so this covers both a stored and a live keyframe.
    for keyframe in [5, 15] {
        actix_rt::System::new().block_on(async {
            let node = TestFabric::start("");
            let sound = weft_proto::sdp::parse(SDP.as_bytes()).unwrap().media.remove(0).track;
            let video = Track { codec: Codec::H264(H264Config::default()), ..sound };
            let (fabric, tracks) = (&node.fabric, Tracks::new(vec![sound, video]).unwrap());
            let mut publication = fabric.publish_source(cam(), session_info(), tracks).await.unwrap();
            let mut publish = async |numbers: std::ops::Range<u8>| {
                for number in numbers {
                    publication.push(frame(number));
                    publication.push(Unit {
                        track: TrackId(1),
                        random_access: [0, keyframe].contains(&number),
                        ..frame(number)
                    });
                    publication.flush().unwrap();
                    sleep(Duration::from_millis(50)).await;
                }
            };
            publish(0..1).await;
            // Let the first keyframe expire, so that the log starts with audio.
            sleep(Duration::from_secs(60)).await;
            publish(1..10).await;
            let report = tokio::join!(watch(fabric, &node.conversions, cam(), Duration::from_secs(1)), publish(10..20))
                .0
                .unwrap();
            assert_eq!([report.tracks[0].frames, report.tracks[1].frames], [19, 20 - u64::from(keyframe)]);
            assert_eq!(report.lost_frames, 0);
        });
    }
}
