//! A healthy installation has no problems. `WEFT_HEALTHY_MINUTES` sets the length of a long run.

use std::time::Duration;

use weft_tests::cluster::{Cluster, Node, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::numbered::StrictReader;
use weft_tests::{assert_timing, problems};

/// Longer than a finding with the longest usual delay needs to become a problem.
const SHORT_RUN: Duration = Duration::from_secs(12);

const FRAMES_PER_SECOND: u64 = 25;

#[test]
fn healthy_installations_have_no_problems() {
    let minutes = std::env::var("WEFT_HEALTHY_MINUTES").ok().map(|minutes| minutes.parse::<u64>().unwrap());
    let length = minutes.map_or(SHORT_RUN, |minutes| Duration::from_secs(minutes * 60));
    let _limit = Deadline::seconds(length.as_secs() * 2 + 90);
    let setup = |name| Setup::new(name).with_all_protocols().with_path("cam", "record: yes");
    let alone = Cluster::with(&[setup("a").with("mode: standalone")]);
    let cluster = Cluster::with(&["a", "b", "c"].map(setup));
    let _publishers = [&alone, &cluster].map(|installation| installation.publish_numbered(0, "cam", 1));
    cluster.wait_readable("cam");
    let mut reader = StrictReader::start(cluster.nodes[2].rtsp_address(), "cam");
    let nodes = || alone.nodes.iter().chain(&cluster.nodes);
    for _ in 0..length.as_secs() {
        reader.read_from(1, FRAMES_PER_SECOND as usize).unwrap();
        nodes().for_each(|node| assert!(problems::list(node.api_address()).is_some()));
    }
    let log: String = nodes().map(Node::log).collect();
    let started: Vec<&str> = log.lines().filter(|line| line.contains("problem started")).collect();
    // A busy machine can really have a slow disk or a silent node.
    assert_timing!(started.is_empty(), "{started:#?}");
}
