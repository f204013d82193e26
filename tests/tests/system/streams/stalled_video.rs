//! A publisher's video stops while its audio continues.

use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::problems::{wait_end, wait_start};
use weft_tests::signal::{self, H264};
use weft_tests::urls::Urls as _;
use weft_tests::{decoded, http, wait};

#[test]
fn audio_plays_until_a_standby_has_video() {
    let _limit = Deadline::seconds(150);
    let setup = |name| Setup::new(name).with_all_protocols().with("hlsCDNSecret: testsecret");
    let cluster = Cluster::with(&["a", "b"].map(setup));
    let publish = |at: usize, path: &str, frames: u32| {
        let stall = format!(r"-max_interleave_delta 100000 -bsf:v noise=amount=0:drop=gte(n\,{frames})");
        let options = format!("{H264} -c:a aac {stall} -f rtsp -rtsp_transport tcp");
        signal::publish(&options, 1, &cluster.nodes[at].rtsp(path))
    };
    let _first = publish(0, "cam", 60);
    cluster.wait_owner("cam", Some("a"));
    let _also_stalled = publish(0, "cam?standby=1", 5);
    let api = cluster.nodes[0].api_address();
    wait_start(api, "videoStalled", &["cam", "no video"]);

    let newest_segment = || {
        let secret = "Authorization: Bearer testsecret\r\n";
        let response = http::fetch(cluster.nodes[1].hls_address(), "GET", "/cam/main_stream.m3u8", secret, 30).ok()?;
        response.text().lines().rfind(|line| !line.starts_with('#') && line.contains(".mp4")).map(str::to_owned)
    };
    let first = wait::until("a playlist", 30, newest_segment);
    wait::until("the next segment", 30, || newest_segment().filter(|newest| *newest != first));
    assert!(!cluster.nodes[0].log().contains("taken over"));

    let _healthy = publish(1, "cam?standby=1&rank=2", 1_000_000);
    cluster.wait_owner("cam", Some("b"));
    decoded::wait(&cluster.nodes[0].rtsp("cam"), 25, 10);
    wait_end(api, "videoStalled");
}
