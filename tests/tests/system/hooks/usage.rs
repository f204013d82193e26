//! What sessions and paths report of their traffic.

use std::collections::BTreeMap;
use std::sync::Mutex;

use serde_json::Value;
use weft_tests::cluster::Cluster;
use weft_tests::counting_proxy::CountingProxy;
use weft_tests::deadline::Deadline;
use weft_tests::numbered::{NumberedPublisher, StrictReader};
use weft_tests::server::Server;
use weft_tests::{http, wait};

use super::webhooks::endpoint;

/// Adds up a field of a path's records as the manual says: the largest of each node and `since`.
pub(super) fn billed(events: &Mutex<Vec<Value>>, path: &str, field: &str) -> f64 {
    let mut largest = BTreeMap::<String, f64>::new();
    for event in events.lock().unwrap().iter().filter(|it| it["type"] == "usage" && it["data"]["path"] == path) {
        let total = largest.entry(format!("{} {}", event["node"], event["data"]["since"])).or_default();
        *total = total.max(event["data"][field].as_f64().unwrap());
    }
    largest.values().sum()
}

pub(super) fn is_near(billed: f64, counted: u64) -> bool {
    counted > 0 && (billed / counted as f64 - 1.0).abs() <= 0.01
}

#[test]
fn sessions_are_summed_up_and_a_stop_sends_the_last_totals() {
    let _limit = Deadline::seconds(90);
    let (all, events) = endpoint(|_| 200);
    // Any status but success is followed by another attempt.
    let (billing, records) = endpoint(|index| if index == 0 { 404 } else { 200 });
    let hooks = format!(
        "webhooks:\n- {{url: 'http://{}/', secret: hunter2}}\n- {{url: 'http://{}/', secret: hunter2, events: [usage]}}",
        all.address(),
        billing.address()
    );
    let mut server = Server::with(&hooks);
    let closing = |name: &str, reason: &str| {
        let is_it = |it: &&Value| it["type"] == name && it["data"]["reason"] == reason;
        wait::until(format_args!("{name}: {reason}"), 30, || events.lock().unwrap().iter().find(is_it).cloned())["data"]
            .take()
    };
    let [first, second, viewer] = [(); 3].map(|()| CountingProxy::tcp(server.rtsp_address()));
    let _replaced = NumberedPublisher::start(first.address(), "cam", 1).unwrap();
    let mut reader = StrictReader::start(viewer.address(), "cam");
    reader.read_from(1, 75).unwrap();
    let publisher = NumberedPublisher::start(second.address(), "cam", 2).unwrap();
    let offline = closing("offline", "replaced by another publisher");
    assert!(offline["protocol"] == "RTSP" && offline["bytes"].as_u64() > Some(first.sent() / 2), "{offline}");
    reader.read_from(2, 25).unwrap();

    let id = server.path("cam").unwrap()["readers"][0]["id"].take();
    http::post(server.api_address(), &format!("/v3/rtspsessions/kick/{}", id.as_str().unwrap())).unwrap();
    let unread = closing("unread", "kicked by an operator");
    let (bytes, seconds) = (unread["bytes"].as_f64().unwrap(), unread["seconds"].as_f64().unwrap());
    wait::until("the viewer's bytes", 10, || is_near(bytes, viewer.received()).then_some(()));
    assert!(closing("disconnect", "kicked by an operator")["bytes"].as_f64() > Some(bytes));
    drop(publisher);
    let offline = closing("offline", "closed by the client");
    assert_eq!(offline["bytes"], second.sent());

    server.terminate();
    assert!(is_near(billed(&records, "cam", "inboundBytes"), first.sent() + second.sent()), "{records:?}");
    assert!(is_near(billed(&records, "cam", "viewerBytes"), viewer.received()), "{records:?}");
    assert!((2.0..=seconds).contains(&billed(&records, "cam", "viewerSeconds")), "{seconds} {records:?}");
    assert!(records.lock().unwrap().len() > 1);
    assert!(events.lock().unwrap().iter().all(|event| event["type"] != "usage"));
}

#[test]
fn long_counters_of_a_path_never_go_back_during_a_show() {
    let _limit = Deadline::seconds(150);
    let mut cluster = Cluster::form(&["a", "b", "c"]);
    let counters = |cluster: &Cluster, at: usize| {
        let path =
            cluster.wait_for("all nodes", |it| it.nodes[at].get("/v3/paths/get/cam").filter(|it| it["online"] == true));
        ["inboundBytes", "outboundBytes"].map(|name| path[name].as_u64().unwrap())
    };
    let _first = cluster.publish_numbered(0, "cam", 1);
    cluster.wait_readable("cam");
    let viewer = CountingProxy::tcp(cluster.nodes[1].rtsp_address());
    StrictReader::start(viewer.address(), "cam").read_from(1, 100).unwrap();
    cluster.wait("b to drop the path", |it| {
        it.nodes[1].get("/v3/paths/get/cam?local=true").is_none_or(|it| it["node"] == "")
    });

    // Nobody has asked c so far, so only b can know.
    cluster.wait("the viewer's bytes", |cluster| counters(cluster, 2)[1] > viewer.received() * 9 / 10);
    let before = counters(&cluster, 2);
    cluster.nodes[1].terminate();
    cluster.nodes[1].start();
    cluster.wait_formed();
    let _second = cluster.publish_numbered(1, "cam", 2);
    cluster.wait_owner("cam", Some("b"));
    let after = counters(&cluster, 2);
    assert!(after[0] >= before[0] && after[1] == before[1], "{before:?} {after:?}");
    cluster.wait("the counter to go on", |cluster| counters(cluster, 2)[0] > after[0]);
}
