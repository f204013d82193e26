//! Many paths, and many changes at once.

use std::net::SocketAddr;
use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::figures::print_figure;
use weft_tests::server::{Server, launch};
use weft_tests::{http, wait};

const CHANGE: Duration = Duration::from_secs(60);

fn post(api: SocketAddr, route: &str, body: &Value) -> http::Answer {
    http::send("POST", api, route, &body.to_string(), CHANGE).expect("a response")
}

/// Sends a change that must succeed.
fn change(api: SocketAddr, route: &str, body: &Value) {
    let answer = post(api, route, body);
    assert_eq!(answer.status, 200, "{route}: {}", answer.body);
}

fn get(api: SocketAddr, route: &str) -> Option<Value> {
    http::get(api, route).ok().filter(|answer| answer.status == 200).map(|answer| answer.json())
}

fn wait_for_paths(api: SocketAddr, count: usize) {
    wait::until(format!("{count} configured paths"), 60, || {
        (get(api, "/v3/config/paths/list?itemsPerPage=1")?["itemCount"] == count).then_some(())
    });
}

fn revision(api: SocketAddr) -> Value {
    get(api, "/cluster/config").expect("the current revision")["revision"].clone()
}

fn camera() -> Value {
    json!({"source": "rtsp://127.0.0.1:9/stream", "sourceOnDemand": true})
}

/// Adds 500 paths at once. Every tenth request has an invalid companion, which must fail alone.
fn add_in_parallel(apis: &[SocketAddr]) {
    thread::scope(|scope| {
        for (n, api) in (0..500).zip(apis.iter().copied().cycle()) {
            scope.spawn(move || change(api, &format!("/v3/config/paths/add/cam{n}"), &camera()));
            if n % 10 == 0 {
                let invalid = move || post(api, &format!("/v3/config/paths/add/bad{n}"), &json!({"source": "x"}));
                scope.spawn(move || assert_eq!(invalid().status, 400));
            }
        }
    });
    apis.iter().for_each(|api| wait_for_paths(*api, 501));
}

#[test]
fn parallel_adds_succeed_on_one_node() {
    let _limit = Deadline::seconds(120);
    let server = Server::with_paths("", "");
    add_in_parallel(&[server.api_address()]);
}

#[test]
fn parallel_adds_succeed_on_three_nodes() {
    let _limit = Deadline::seconds(180);
    let mut cluster = Cluster::with_real_timers(&["a", "b", "c"].map(Setup::new));
    let apis: Vec<SocketAddr> = cluster.nodes.iter().map(|node| node.api_address()).collect();
    wait::until("the first revision", 30, || (revision(apis[0]) != 0).then_some(()));
    add_in_parallel(&apis);

    let before = revision(apis[0]);
    cluster.nodes[2].kill();
    let delete: Vec<String> = (0..100).map(|n| format!("cam{n}")).collect();
    let batch = |added: &str| json!({"add": {added: {}}, "patch": {"cam100": {"maxReaders": 7}}, "delete": delete});
    wait::until("a quorum without the third node", 30, || {
        let refused = post(apis[0], "/v3/config/paths/batch", &batch("cam499"));
        refused.body.contains("path `cam499`: path already exists").then_some(())
    });
    assert_eq!(revision(apis[0]), before, "a refused batch changes nothing");
    change(apis[0], "/v3/config/paths/batch", &batch("new"));
    cluster.nodes[2].start();
    wait_for_paths(apis[2], 402);
    assert_eq!(get(apis[2], "/v3/config/paths/get/cam100").expect("the path")["maxReaders"], 7);
    cluster.wait_formed();
    change(apis[2], "/cluster/config/rollback", &json!({"revision": before}));
    apis.iter().for_each(|api| wait_for_paths(*api, 501));
}

#[test]
fn standalone_node_keeps_five_megabytes() {
    let _limit = Deadline::seconds(120);
    let mut server = Server::with_paths("", "  cam: {maxReaders: 1}\n");
    let api = server.api_address();
    change(api, "/v3/config/paths/replace/cam", &json!({"maxReaders": 2}));
    let small = revision(api);
    let large = |n| (format!("large{n}"), json!({"sourceZone": "z".repeat(50_000)}));
    change(api, "/v3/config/paths/batch", &json!({"add": Value::Object((0..100).map(large).collect())}));
    change(api, "/v3/config/paths/add/after", &camera());

    // The edits still lie on top of the file.
    server.terminate();
    server.process = launch(server.folder(), &(server.ports().configuration("") + "  cam: {readerHold: 3s}\n"));
    wait_for_paths(api, 103);
    let cam = get(api, "/v3/config/paths/get/cam").expect("the path");
    assert_eq!((&cam["maxReaders"], &cam["readerHold"]), (&json!(2), &json!("3s")));
    change(api, "/cluster/config/rollback", &json!({"revision": small}));
    wait_for_paths(api, 2);
}

/// Sends 10,000 single adds from 32 clients, and then grows the configuration to 100,000 paths.
#[test]
#[ignore = "a measurement: see CONTRIBUTING.md"]
fn measure_cost_of_an_add() {
    let _limit = Deadline::seconds(900);
    let mut cluster = Cluster::with_real_timers(&["a", "b", "c"].map(Setup::new));
    let apis: Vec<SocketAddr> = cluster.nodes.iter().map(|node| node.api_address()).collect();
    wait::until("the first revision", 30, || (revision(apis[0]) != 0).then_some(()));
    let path = |n: usize| {
        let source = format!("rtsp://admin:secret1234@127.0.0.1:9/Streaming/Channels/{n}");
        (format!("cam{n}"), json!({"source": source, "sourceOnDemand": true}))
    };
    let add = |api, n| change(api, &format!("/v3/config/paths/add/{}", path(n).0), &path(n).1);
    let sample = |first: usize| {
        let processor_time = || cluster.nodes.iter().map(|node| node.running().processor_time()).sum::<Duration>();
        let (begun, before) = (Instant::now(), processor_time());
        (first..first + 200).for_each(|n| add(apis[n % 3], n));
        let (took, spent) = (begun.elapsed() / 200, (processor_time() - before) / 200);
        let memory = cluster.nodes.iter().map(|node| node.running().memory() >> 20).collect::<Vec<_>>();
        print_figure(&format!("at {first} paths: an add takes {took:.1?}, and {spent:.1?} of CPU; {memory:?} MB"));
    };
    (0..100).for_each(|n| add(apis[0], n));
    sample(100);
    let begun = Instant::now();
    thread::scope(|scope| {
        for (client, api) in (0..32).zip(apis.iter().copied().cycle()) {
            scope.spawn(move || (300 + client..10_300).step_by(32).for_each(|n| add(api, n)));
        }
    });
    print_figure(&format!("10,000 single adds take {:.1?}", begun.elapsed()));
    sample(10_300);
    let begun = Instant::now();
    for first in (10_500..100_000).step_by(8950) {
        let paths = Value::Object((first..first + 8950).map(path).collect());
        change(apis[0], "/v3/config/paths/batch", &json!({"add": paths}));
    }
    print_figure(&format!("89,500 adds in ten batches take {:.1?}", begun.elapsed()));
    apis.iter().for_each(|api| wait_for_paths(*api, 100_001));
    sample(100_000);
    let begun = cluster.nodes[2].kill();
    cluster.nodes[2].start();
    wait_for_paths(apis[2], 100_201);
    let memory = cluster.nodes[2].running().memory() >> 20;
    print_figure(&format!("a restart takes {:.1?}; {memory} MB", begun.elapsed()));
}
