//! A WebRTC publisher keeps being served while its claim waits for the cluster.

use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::rtc::Aiortc;
use weft_tests::urls::Urls as _;

#[test]
fn publisher_is_served_during_its_claim() {
    let _limit = Deadline::seconds(150);
    let setup =
        |name| Setup::new(name).with_all_protocols().with("webrtcHandshakeTimeout: 1m").in_cluster("claimTimeout: 1m");
    let cluster = Cluster::with(&["a", "b", "c"].map(setup));
    let (node, others) = cluster.nodes.split_first().unwrap();
    for other in others {
        other.freeze();
    }
    let _publisher = Aiortc::publish(&node.whip("cam"), "vp8", "pcmu");
    cluster.wait("the claim to begin", |_| node.log().contains("is claiming its path"));

    let received = || node.ask("/v3/webrtcsessions/list?local=1")["items"][0]["inboundBytes"].as_u64().unwrap();
    let before = received();
    cluster.wait("datagrams to be handled", |_| received() > before + 20_000);
    assert!(!node.log().contains("publisher joined"));

    for other in others {
        other.thaw();
    }
    cluster.wait("the stream to start", |_| node.get("/v3/paths/get/cam").is_some_and(|path| path["ready"] == true));
}
