//! Every node lists the same paths and sessions, can kick any session, and promptly reports unresponsive nodes.

use std::collections::BTreeSet;
use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::Value;
use weft_tests::assert_timing;
use weft_tests::cluster::Cluster;
use weft_tests::deadline::Deadline;
use weft_tests::rtsp::Player;
use weft_tests::{ffmpeg, http, tools, wait};

/// Peers get 200 ms to respond. Only the fastest response is checked, because machine load may delay the others.
const TIMEOUT_RESPONSE_MAX: Duration = Duration::from_millis(400);

/// The limit when the node waits for no peer.
const IMMEDIATE_RESPONSE_MAX: Duration = Duration::from_millis(150);

/// Fetches a list, retrying until no node is missing: one may respond late on a busy machine.
fn list(cluster: &Cluster, at: usize, what: &str) -> Value {
    wait::until(format_args!("a complete list of {what}"), 10, || {
        cluster.nodes[at].get(&format!("/v3/{what}")).filter(|list| list.get("missingNodes").is_none())
    })
}

/// Extracts the fields that stay constant while streams run.
fn identities(list: &Value) -> Vec<String> {
    let items = list["items"].as_array().expect("items").iter();
    let peers = |item: &Value| item["readers"].as_array().map_or(0, Vec::len);
    items.map(|item| format!("{} {} {} {}", item["name"], item["id"], item["node"], peers(item))).collect()
}

fn nodes_of(list: &Value) -> BTreeSet<&str> {
    list["items"].as_array().expect("items").iter().filter_map(|item| item["node"].as_str()).collect()
}

/// Fetches a list from the first node. Returns the missing nodes, the item count and the response time.
fn timed_list(cluster: &Cluster, what: &str) -> (BTreeSet<String>, u64, Duration) {
    let asked = Instant::now();
    let answer = http::get(cluster.nodes[0].api_address(), &format!("/v3/{what}")).expect("an answer");
    let took = asked.elapsed();
    let list = answer.json();
    let missing: Vec<&str> = list["missingNodes"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
    let header = format!("weft-missing-nodes: {}", missing.join(","));
    assert!(answer.head.contains(&header), "{}", answer.head);
    let items = list["itemCount"].as_u64().expect("a count");
    (missing.into_iter().map(str::to_owned).collect(), items, took)
}

/// Polls until the frozen third node is marked down. It must be missing from every response, and be the only missing
/// node in at least one (healthy nodes may occasionally be late). Returns the fastest response time.
fn poll_until_down(cluster: &Cluster) -> Option<Duration> {
    let begun = Instant::now();
    let (mut took, mut alone) = (Vec::new(), 0);
    while !cluster.sees(0, 2, "down") {
        assert!(begun.elapsed() < Duration::from_secs(20), "c is not seen down");
        let (missing, items, time) = timed_list(cluster, "rtspsessions/list");
        assert!(missing.contains("c"), "{missing:?}");
        if missing.len() == 1 {
            assert_eq!(items, 2);
            alone += 1;
        }
        took.push(time);
    }
    // The node may already have been marked down during the last request.
    took.pop();
    assert!(took.is_empty() || alone > 0, "another node is missing too");
    took.into_iter().min()
}

#[test]
fn any_node_answers_for_the_cluster() {
    let _limit = Deadline::seconds(120);
    let cluster = Cluster::form_with_real_timers(&["a", "b", "c"]);
    let publishers = [(0, "cam/1"), (1, "cam/2"), (2, "cam/3")].map(|(at, path)| cluster.publish(at, path));
    let mut over_rtmp = ffmpeg::publish_rtmp_to(&format!("rtmp://{}/cam/4", cluster.nodes[1].rtmp_address()));
    let at_b = cluster.nodes[1].rtsp_address();
    let mut player = Player::start(at_b, &format!("rtsp://{at_b}/cam/2"));
    player.next(Instant::now() + Duration::from_secs(5)).expect("it plays").expect("a unit");

    // Every node returns the same items in the same order, page by page.
    cluster.wait("four paths on every node", |cluster| {
        (0..3).all(|at| cluster.nodes[at].get("/v3/paths/list").is_some_and(|list| list["itemCount"] == 4))
    });
    for what in
        ["paths/list", "rtspsessions/list", "rtspconns/list", "rtmpconns/list", "paths/list?page=1&itemsPerPage=3"]
    {
        let lists = [0, 1, 2].map(|at| list(&cluster, at, what));
        let said = lists.each_ref().map(identities);
        assert!(!said[0].is_empty() && said[0] == said[1] && said[1] == said[2], "{what}: {said:#?}");
    }
    let sessions = list(&cluster, 0, "rtspsessions/list");
    assert_eq!((&sessions["itemCount"], nodes_of(&sessions)), (&4.into(), ["a", "b", "c"].into()), "{sessions}");
    let created: Vec<&str> =
        sessions["items"].as_array().expect("items").iter().filter_map(|item| item["created"].as_str()).collect();
    assert!(created.is_sorted(), "{created:?}");
    let path = list(&cluster, 2, "paths/get/cam/2");
    assert_eq!((&path["node"], &path["readers"][0]["node"]), (&"b".into(), &"b".into()), "{path}");
    assert_eq!(list(&cluster, 2, "paths/list?local=1")["itemCount"], 1);

    // The command line shows them, too.
    let api = format!("http://{}", cluster.nodes[2].api_address());
    let said = Command::new(tools::weft()).args(["paths", "--api", &api]).output().expect("weft paths");
    let table = String::from_utf8_lossy(&said.stdout).into_owned();
    assert!(said.status.success() && (1..5).all(|n| table.contains(&format!("cam/{n}"))), "{table}");

    // Any node can look up and kick a session.
    let find = |list: &Value, key: &str, value: &str| {
        let found = list["items"].as_array().expect("items").iter().find(|item| item[key] == value).cloned();
        found.unwrap_or_else(|| cluster.fail(&format!("no {key} {value} in {list}")))
    };
    let reader = find(&sessions, "state", "read");
    let id = reader["id"].as_str().expect("an id");
    assert_eq!(list(&cluster, 0, &format!("rtspsessions/get/{id}"))["node"], "b");
    let kick = |at: usize, what: &str, id: &str| {
        http::post(cluster.nodes[at].api_address(), &format!("/v3/{what}/kick/{id}")).expect("an answer")
    };
    assert_eq!(kick(0, "rtspsessions", id).status, 200);
    // Buffered media arrives before the disconnect.
    let told = Instant::now() + Duration::from_secs(10);
    while player.next(told).is_ok() {
        assert!(Instant::now() < told, "the reader was not disconnected");
    }
    assert_eq!(kick(0, "rtspsessions", id).status, 404, "it is gone");
    let conns = list(&cluster, 2, "rtmpconns/list");
    assert_eq!(kick(2, "rtmpconns", conns["items"][0]["id"].as_str().expect("an id")).status, 200);
    wait::until("the RTMP publisher to end", 10, || over_rtmp.ended());

    // A frozen node is reported as missing after a timeout, or immediately once it is known to be down.
    let mut quickest = None;
    for _ in 0..3 {
        cluster.nodes[2].freeze();
        quickest = poll_until_down(&cluster);
        if quickest.is_some() {
            break;
        }
        // It was marked down before the first request.
        cluster.nodes[2].thaw();
        cluster.wait("c to be up again", |cluster| cluster.sees(0, 2, "up"));
    }
    assert_timing!(quickest.is_some_and(|took| took < TIMEOUT_RESPONSE_MAX), "{quickest:?}");
    // Node a now responds quickly. A session that may be on the lost node must not be reported as nonexistent.
    let answers = [(); 3].map(|()| timed_list(&cluster, "paths/list"));
    let took = answers.iter().map(|(_, _, took)| took).min().expect("three");
    assert_timing!(*took < IMMEDIATE_RESPONSE_MAX, "waited for a node that is down: {answers:?}");
    assert!(answers.iter().all(|(missing, ..)| missing.contains("c")), "{answers:?}");
    assert!(answers.iter().any(|(missing, ..)| missing.len() == 1), "{answers:?}");
    wait::until("c to be the only missing node", 10, || {
        let perhaps = kick(0, "rtspsessions", "00000000-0000-4000-8000-000000000000");
        assert_eq!(perhaps.status, 503, "{}", perhaps.body);
        perhaps.body.contains("may be on a node that does not answer: c").then_some(())
    });
    cluster.nodes[2].thaw();
    cluster.wait("c to answer again", |cluster| {
        cluster.nodes[0].get("/v3/paths/list").is_some_and(|list| list.get("missingNodes").is_none())
    });
    assert!(publishers[..2].iter().all(|publisher| publisher.is_connected()));
}
