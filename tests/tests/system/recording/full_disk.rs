//! A full disk is logged once and counted, readers are unaffected, and recording resumes when space is freed.

use std::net::SocketAddr;

use weft_tests::cluster::{Cluster, Setup};
use weft_tests::rtsp::Player;
use weft_tests::{http, ports};

use super::{assert_unbroken, decode, download, playback_address, publish, wait_spans};

#[test]
fn recording_resumes_when_space_is_freed() {
    let ((playback, keys), metrics) = (playback_address(), SocketAddr::from(([127, 0, 0, 1], ports::tcp())));
    let setup = Setup::new("a").on_small_disk(64).with(&format!("{keys}metrics: yes\nmetricsAddress: {metrics}"));
    let keys = "record: yes, recordPartDuration: 200ms, recordPath: 'data/recordings/%path/%s%f'";
    let cluster = Cluster::with(&[setup.with_path("cam", keys)]);
    let node = &cluster.nodes[0];
    let _publisher = publish(node, "cam");
    wait_spans(playback, "cam", 1, 0.5);
    let mut player = Player::start(node.rtsp_address(), &format!("rtsp://{}/cam", node.rtsp_address()));

    node.fill_free_space();
    let errors = || {
        let page = http::get(metrics, "/metrics").unwrap().body;
        page.lines().find_map(|line| line.strip_prefix("weft_record_errors_total ")?.parse::<u32>().ok()).unwrap()
    };
    while errors() < 2 {
        player.video(5);
    }
    node.free_disk();
    let spans = wait_spans(playback, "cam", 2, 0.1);
    cluster.wait("the log", |_| node.log().contains("recording works again"));
    let log = node.log();
    let errors_logged: Vec<_> = log.lines().filter(|line| line.contains("cannot record")).collect();
    assert!(
        errors_logged.len() == 1
            && errors_logged[0].contains("No space left")
            && errors_logged[0].contains("free some space"),
        "{errors_logged:?}"
    );

    let file = tempfile::NamedTempFile::new().unwrap();
    download(spans[0]["url"].as_str().unwrap(), file.path());
    assert!(decode(file.path()) > 0);
    assert_unbroken(&[file.path().to_owned()]);
}
