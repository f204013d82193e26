//! The traffic figures in closing events, usage records and the API.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::net::TcpStream;
use std::sync::Mutex;
use std::thread;
use std::time::Duration;

use serde_json::Value;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::counting_proxy::CountingProxy;
use weft_tests::deadline::Deadline;
use weft_tests::mock::MockServer;
use weft_tests::numbered::{NumberedPublisher, StrictReader};
use weft_tests::server::Server;
use weft_tests::{http, wait};

use super::webhooks::endpoint;
use crate::cluster::edges::join_edge;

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
    is_within_a_percent(billed, counted as f64)
}

pub(super) fn is_within_a_percent(billed: f64, counted: f64) -> bool {
    (billed / counted - 1.0).abs() <= 0.01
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

fn webhook(endpoint: &MockServer, events: &str) -> String {
    format!("webhooks: [{{url: 'http://{}/', secret: hunter2, events: [{events}]}}]", endpoint.address())
}

#[test]
fn edge_sends_its_last_totals() {
    let _limit = Deadline::seconds(120);
    let (billing, records) = endpoint(|_| 200);
    let mut cluster = Cluster::with_real_timers(&[Setup::new("a").with(&webhook(&billing, "usage"))]);
    let edge = join_edge(&mut cluster, "shop");
    let _publisher = cluster.publish_numbered(edge, "cam", 1);
    StrictReader::start(cluster.nodes[edge].rtsp_address(), "cam").read_from(1, 10).unwrap();
    cluster.nodes[edge].terminate();
    assert!(billed(&records, "cam", "inboundBytes") > 0.0);
}

#[test]
fn standby_is_the_reason_and_waiting_viewers_end_with_the_node() {
    let _limit = Deadline::seconds(120);
    let (backend, events) = endpoint(|_| 200);
    let mut server =
        Server::with_paths(&webhook(&backend, "offline, unread, usage"), "  cam: {standby: yes, readerHold: 0s}\n");
    let first = |name: &str| events.lock().unwrap().iter().find(|it| it["type"] == name).map(|it| it["data"].clone());
    let active = NumberedPublisher::start(server.rtsp_address(), "cam", 1).unwrap();
    let standby = NumberedPublisher::start(server.rtsp_address(), "cam", 2).unwrap();
    assert_eq!(http::fetch(server.hls_address(), "GET", "/cam/index.m3u8?cookieCheck=1", "", 30).unwrap().status, 200);
    active.stop_sending();
    assert_eq!(wait::until("offline", 30, || first("offline"))["reason"], "replaced by another publisher");

    drop((active, standby));
    wait::until("the show's end", 30, || server.path("cam").filter(|path| path["ready"] == false));
    server.terminate();
    assert_eq!(first("unread").unwrap()["protocol"], "HLS");
}

#[test]
fn reader_of_data_is_not_timed() {
    let _limit = Deadline::seconds(60);
    let (billing, records) = endpoint(|_| 200);
    let mut server = Server::with_paths(&webhook(&billing, "usage"), "  cam: {data: [boxes]}\n");
    let publisher = NumberedPublisher::start(server.rtsp_address(), "cam", 1).unwrap();
    let mut reader = TcpStream::connect(server.hls_address()).unwrap();
    reader.write_all(b"GET /cam/data.sse HTTP/1.1\r\nHost: localhost\r\n\r\n").unwrap();
    server.wait_readers("cam", 1);
    let joined = publisher.next();
    wait::until("a second of video", 20, || (publisher.next() > joined + 25).then_some(()));
    server.terminate();
    assert!(
        billed(&records, "cam", "viewerBytes") > 0.0 && billed(&records, "cam", "viewerSeconds") < 0.001,
        "{records:?}"
    );
}

#[test]
fn long_corrected_url_gets_the_ended_paths_even_if_it_is_slow() {
    let _limit = Deadline::seconds(150);
    let (wrong, refused) = endpoint(|_| 404);
    let (slow, records) = endpoint(|_| 200);
    let slow_address = slow.address();
    // The sleep is the endpoint's latency. All responses together take over 3 s, even 16 at a time.
    let delay = MockServer::start(move |client, _| {
        thread::sleep(Duration::from_millis(900));
        let server = TcpStream::connect(slow_address)?;
        thread::scope(|scope| {
            scope.spawn(|| std::io::copy(&mut &client, &mut &server));
            std::io::copy(&mut &server, &mut &client).map(drop)
        })
    });
    let mut server = Server::with(&webhook(&wrong, "usage"));
    let paths = Vec::from_iter((0..65).map(|number| format!("cam{number}")));
    for path in &paths {
        drop(NumberedPublisher::start(server.rtsp_address(), path, 1).unwrap());
    }
    wait::until("the minute's records", 90, || {
        paths.iter().all(|path| billed(&refused, path, "inboundBytes") > 0.0).then_some(())
    });

    server.rewrite(&server.ports().configuration(&webhook(&delay, "usage")));
    server.wait_log(&["webhook closed with undelivered events"]);
    server.terminate();
    assert!(paths.iter().all(|path| billed(&records, path, "inboundBytes") > 0.0), "{}", records.lock().unwrap().len());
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
