//! What a load balancer without sticky sessions needs from the nodes behind it.

use std::net::SocketAddr;

use serde_json::json;
use weft_tests::cluster::{Cluster, Node, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::http;

fn status(address: SocketAddr, method: &str, url: &str) -> u16 {
    http::fetch(address, method, url, "", 20).expect("a response").status
}

/// Returns the status of a probe on the HLS port and on the WebRTC port.
fn probe(node: &Node, url: &str) -> [u16; 2] {
    [status(node.hls_address(), "GET", url), status(node.webrtc_address(), "OPTIONS", url)]
}

#[test]
fn media_ports_report_readiness() {
    let _limit = Deadline::seconds(120);
    let mut cluster = Cluster::with(&["a", "b", "c"].map(|name| Setup::new(name).with_all_protocols()));
    cluster.wait("a to be ready", |cluster| probe(&cluster.nodes[0], "/~ready") == [200; 2]);
    for (request, expected) in [("drain", 503), ("undrain", 200)] {
        assert_eq!(cluster.nodes[0].send("POST", &format!("/cluster/nodes/a/{request}"), &json!({})).status, 200);
        cluster.wait(request, |cluster| probe(&cluster.nodes[0], "/~ready") == [expected; 2]);
    }
    cluster.nodes[1].kill();
    cluster.nodes[2].kill();
    cluster.wait("a to lose the quorum", |cluster| probe(&cluster.nodes[0], "/~ready") == [503; 2]);
    assert_eq!(probe(&cluster.nodes[0], "/~health"), [200; 2]);
}
