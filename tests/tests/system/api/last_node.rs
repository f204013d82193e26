//! The last node cannot be removed: a cluster without members could never accept a publisher again.

use serde_json::Value;
use weft_tests::publisher::Publisher;
use weft_tests::server::Server;

use super::send;

#[test]
fn forced_removal_is_refused() {
    let server = Server::start();
    let nodes = server.api("/cluster/nodes").json();
    let route = format!("DELETE /cluster/nodes/{}?force=true", nodes[0]["id"].as_str().unwrap());
    let answer = send(&server, &route, "", &Value::Null);
    assert!(answer.status == 409 && answer.body.contains("only node"), "{answer:?}");
    Publisher::start(server.rtsp_address(), "cam").unwrap();
}
