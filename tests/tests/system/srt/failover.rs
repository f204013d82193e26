//! An SRT reader stays connected when the owner is killed and an SRT standby takes over.

use weft_proto::media::Kind;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::recording::Recording;
use weft_tests::srt::{SrtClient, url};
use weft_tests::{ports, wait};

use super::{H264_AAC, assert_intact};

#[test]
fn owner_killed_with_srt_standby() {
    let _limit = Deadline::seconds(180);
    let nodes = ["a", "b", "c"].map(|name| (name, ports::udp()));
    let mut cluster = Cluster::with_real_timers(&nodes.map(|(name, port)| {
        Setup::new(name).with_variable("WEFT_SRT", "yes").with_variable("WEFT_SRTADDRESS", &format!("127.0.0.1:{port}"))
    }));
    let _first = SrtClient::Ffmpeg.publish(&url(nodes[0].1, "publish:cam"), H264_AAC);
    cluster.wait_owner("cam", Some("a"));
    let _standby = SrtClient::Ffmpeg.publish(&url(nodes[1].1, "publish:cam:standby=1"), H264_AAC);
    cluster.wait_standby("cam", 1);
    let reader = SrtClient::Ffmpeg.capture(&url(nodes[2].1, "read:cam"), H264_AAC);
    let before =
        wait::until("three seconds of media", 30, || Some(reader.recording()).filter(|read| read.seconds() >= 3.0));
    assert_eq!(cluster.nodes[0].ask("/v3/srtconns/list")["itemCount"], 3);

    cluster.nodes[0].kill();
    cluster.wait_owner("cam", Some("b"));
    let taken_over = reader.recording().seconds().max(before.seconds()).ceil() as u32;
    let all = reader.finish(taken_over + 7);
    assert_intact(H264_AAC, &before);
    let last_seconds = |kind, per_second: usize| all.track(kind)[all.track(kind).len() - 3 * per_second..].to_vec();
    assert_intact(H264_AAC, &Recording { video: last_seconds(Kind::Video, 25), audio: last_seconds(Kind::Audio, 70) });
    assert!(all.audio.is_sorted_by_key(|packet| packet.micros), "time went backwards");
    assert_eq!(cluster.nodes[2].log().matches("reader joined").count(), 1);
}
