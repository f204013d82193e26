//! A configuration change made on one node applies to all nodes, and acknowledged changes survive failures.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use weft_tests::camera::Cameras;
use weft_tests::cluster::{Cluster, Node, Setup, Timers};
use weft_tests::deadline::Deadline;
use weft_tests::figures::{Figures, samples};
use weft_tests::http::{self, Answer};
use weft_tests::server::{Server, launch};
use weft_tests::wait;

/// One run is enough here; `weft-chaos suite` does the repeated runs for benchmarks.
const RUNS: usize = 1;

/// Timeout for a change, including the time to detect a missing quorum.
const CHANGE: Duration = Duration::from_secs(10);

fn limit(seconds: u64) -> Deadline {
    Deadline::seconds(seconds + 30 * RUNS as u64)
}

/// Starts three nodes, each with a different path in its file, and waits until their configurations converge.
fn form(timers: Timers) -> Cluster {
    let setup = |name: &&str| Setup::new(name).with_path(&format!("own/{name}"), "maxReaders: 3");
    let cluster = Cluster::timed(timers, &["a", "b", "c"].iter().map(setup).collect::<Vec<_>>());
    wait_converged(&cluster);
    cluster
}

fn revision(node: &Node) -> Option<u64> {
    node.status()?["configuration"]["revision"].as_u64()
}

/// Waits until all running nodes have applied the same revision.
fn wait_converged(cluster: &Cluster) {
    cluster.wait("the same configuration on all nodes", |cluster| {
        let running = cluster.nodes.iter().filter(|node| node.is_running());
        let revisions: Vec<Option<u64>> = running.map(revision).collect();
        revisions.iter().all(|revision| revision.is_some_and(|revision| revision > 0) && *revision == revisions[0])
    });
}

/// Sends a change and asserts that it succeeds.
fn write(node: &Node, method: &str, path: &str, body: &Value) {
    let answer = node.send(method, path, body);
    assert_eq!(answer.status, 200, "{method} {path}: {}; log of {}:\n{}", answer.body, node.name, node.log());
}

/// Sends a change that is conditional on `revision`, and returns the status.
fn write_if_match(node: &Node, revision: u64, path: &str, body: &Value) -> u16 {
    let headers = format!("If-Match: \"{revision}\"\r\n");
    let answer = http::send_with("PATCH", node.api_address(), path, &headers, &body.to_string(), CHANGE);
    answer.expect("a response").status
}

fn has_path(node: &Node, path: &str) -> bool {
    node.get(&format!("/v3/config/paths/get/{path}")).is_some()
}

fn configured(node: &Node) -> BTreeSet<String> {
    let listed = node.get("/v3/config/paths/list?itemsPerPage=100000").unwrap_or_default();
    let items = listed["items"].as_array().into_iter().flatten();
    items.filter_map(|item| item["name"].as_str().map(str::to_owned)).collect()
}

#[test]
fn early_changes_do_not_block_the_first_import() {
    let _limit = limit(60);
    let cluster = Cluster::begin(Timers::Patient, &Setup::named(&["a", "b", "c"]));
    let add_early = |name: &str, api| {
        let route = format!("/v3/config/paths/add/{name}");
        // A change that timed out may still be committed.
        let key = format!("Idempotency-Key: {name}\r\n");
        wait::until("the first change", 60, || {
            let answer = http::send_with("POST", api, &route, &key, "{}", 2 * CHANGE).ok()?;
            assert!(!answer.body.contains("no configuration yet"), "{name}: {}", answer.body);
            (answer.status == 200).then_some(())
        });
    };
    // Any node may become the importer.
    thread::scope(|scope| {
        for (name, api) in cluster.nodes.iter().map(|node| (&node.name, node.api_address())) {
            scope.spawn(move || add_early(name, api));
        }
    });
    wait_converged(&cluster);
    assert_eq!(Vec::from_iter(configured(&cluster.nodes[0])), ["a", "all_others", "b", "c"]);
}

#[test]
fn changes_apply_on_all_nodes() {
    let _limit = limit(120);
    let cameras = Cameras::start();
    let mut cluster = form(Timers::Patient);
    // The cluster adopts one node's file, and the other nodes report that theirs differ.
    let own: Vec<String> = configured(&cluster.nodes[0]).into_iter().filter(|name| name.starts_with("own/")).collect();
    assert_eq!(own.len(), 1, "{own:?}");
    for node in &cluster.nodes {
        let differs = node.status().expect("a status")["configuration"]["file"]["differs"].clone();
        let own_path = format!("own/{}", node.name);
        let is_adopted = own[0] == own_path;
        assert_eq!(differs.as_array().map(Vec::is_empty), Some(is_adopted), "{}: {differs}", node.name);
        assert_eq!(has_path(node, &own_path), is_adopted);
        let has_warned = || node.log().contains("differs from the configuration of the cluster");
        if !is_adopted {
            cluster.wait("the warning", |_| has_warned());
        }
        assert_eq!(has_warned(), !is_adopted);
    }
    let undisturbed = cluster.publish(0, "undisturbed");
    // A new source is visible at once on the node that added it, is pulled by one node, and reaches all nodes.
    write(&cluster.nodes[1], "POST", "/v3/config/paths/add/cam", &json!({"source": cameras.url("cam")}));
    assert!(has_path(&cluster.nodes[1], "cam"), "the change is not visible on the node that made it");
    cluster.wait("one node to pull the new camera", |_| cameras.readers("cam") == 1);
    cluster.wait("the path on all nodes", |cluster| cluster.nodes.iter().all(|node| has_path(node, "cam")));
    let accesses = cameras.accesses_of("cam").len();
    // Change the path defaults and the users.
    write(&cluster.nodes[2], "PATCH", "/v3/config/pathdefaults/patch", &json!({"readerHold": "7s"}));
    let before = revision(&cluster.nodes[2]).expect("a revision");
    let users = json!({"authInternalUsers": [
        {"user": "me", "pass": "secret", "permissions": [{"action": "read"}]},
        {"user": "any", "permissions": [{"action": "publish"}, {"action": "api"}]},
    ]});
    write(&cluster.nodes[0], "PATCH", "/v3/config/global/patch", &users);
    cluster.wait("the keys on all nodes", |cluster| {
        cluster.nodes.iter().all(|node| {
            let defaults = node.get("/v3/config/pathdefaults/get").unwrap_or_default();
            let global = node.get("/v3/config/global/get").unwrap_or_default();
            let user = &global["authInternalUsers"][0];
            defaults["readerHold"] == "7s" && user["user"] == "me" && user["pass"] == "<redacted>"
        })
    });
    assert!(undisturbed.is_connected(), "the publisher of another path was interrupted");
    assert_eq!(cameras.accesses_of("cam").len(), accesses, "the source reconnected");
    // Roll back the change to the users.
    write(&cluster.nodes[1], "POST", "/cluster/config/rollback", &json!({"revision": before}));
    let global = cluster.nodes[1].get("/v3/config/global/get").expect("the keys");
    assert_eq!(global["authInternalUsers"][0]["user"], "any");
    let history = cluster.nodes[2].get("/cluster/config/history").expect("the history");
    let what: Vec<&str> = history.as_array().expect("a list").iter().filter_map(|one| one["what"].as_str()).collect();
    assert_eq!(what.last().copied(), Some(format!("rollback to {before}").as_str()), "{what:?}");
    // A node that joins later gets the same configuration.
    let token = cluster.nodes[0].token(60);
    let fourth = cluster.add(&Setup::new("d").with_path("own/d", ""));
    cluster.nodes[fourth].start_with(&["--join", &token]);
    cluster.wait("the new node's configuration", |cluster| {
        has_path(&cluster.nodes[fourth], "cam") && !has_path(&cluster.nodes[fourth], "own/d")
    });
    // Deleting the path disconnects from the camera.
    write(&cluster.nodes[fourth], "DELETE", "/v3/config/paths/delete/cam", &Value::Null);
    cluster.wait("the camera to be disconnected", |_| cameras.readers("cam") == 0);
    assert!(undisturbed.is_connected(), "the publisher of another path was interrupted");
}

#[test]
fn concurrent_edits_are_not_lost() {
    let _limit = limit(90);
    let cluster = form(Timers::Patient);
    for run in 0..RUNS {
        // If both edits are conditional on the same revision, one is rejected.
        let seen = revision(&cluster.nodes[0]).expect("a revision");
        let statuses = thread::scope(|scope| {
            let edit = |node: usize| {
                let (node, keys) = (&cluster.nodes[node], json!({"maxReaders": run * 3 + node + 10}));
                scope.spawn(move || write_if_match(node, seen, "/v3/config/pathdefaults/patch", &keys))
            };
            [edit(0), edit(1)].map(|thread| thread.join().expect("an editor"))
        });
        assert_eq!(BTreeSet::from(statuses), BTreeSet::from([200, 412]));
        // Unconditional edits are applied one after another.
        thread::scope(|scope| {
            for node in &cluster.nodes {
                scope.spawn(move || {
                    for n in 0..5 {
                        let path = format!("/v3/config/paths/add/{run}/{}/{n}", node.name);
                        write(node, "POST", &path, &json!({}));
                    }
                });
            }
        });
        wait_converged(&cluster);
        let present = configured(&cluster.nodes[2]);
        let added = present.iter().filter(|name| name.starts_with(&format!("{run}/"))).count();
        assert_eq!(added, 15, "{present:?}");
        // A request repeated with the same idempotency key succeeds again but is applied only once.
        let path = format!("/v3/config/paths/add/{run}/again");
        for node in &cluster.nodes[..2] {
            let key = format!("Idempotency-Key: once-{run}\r\n");
            let answer = http::send_with("POST", node.api_address(), &path, &key, "{}", CHANGE).expect("a response");
            assert_eq!(answer.status, 200, "{}", answer.body);
        }
        assert_eq!(cluster.nodes[2].send("POST", &path, &json!({})).status, 400, "the path already exists");
        wait_converged(&cluster);
    }
}

#[test]
fn changes_are_rejected_without_quorum() {
    let _limit = limit(90);
    let mut cluster = form(Timers::Real);
    cluster.nodes[1].kill();
    cluster.nodes[2].kill();
    let begun = Instant::now();
    let answer = cluster.nodes[0].send("POST", "/v3/config/paths/add/new", &json!({}));
    assert_eq!(answer.status, 503, "{}", answer.body);
    assert!(answer.body.contains("no quorum"), "{}", answer.body);
    weft_tests::assert_timing!(
        begun.elapsed() < Duration::from_secs(6),
        "exceeded the claim timeout: {:?}",
        begun.elapsed()
    );
    assert!(configured(&cluster.nodes[0]).contains("all_others"), "reads should still work");
    write(&cluster.nodes[0], "PATCH", "/v3/config/global/patch", &json!({"readTimeout": "11s"}));
    cluster.nodes[1].start();
    cluster.nodes[2].start();
    cluster.wait_formed();
    wait_converged(&cluster);
    write(&cluster.nodes[0], "POST", "/v3/config/paths/add/after", &json!({}));
    let timeouts =
        cluster.nodes.iter().map(|node| node.get("/v3/config/global/get").expect("keys")["readTimeout"].clone());
    assert_eq!(timeouts.collect::<Vec<_>>(), ["11s", "10s", "10s"], "node-local keys are not replicated");
}

/// Adds paths at these nodes in round-robin order until `stop` is set. Returns the acknowledged paths and their
/// latencies.
fn keep_writing(servers: Vec<SocketAddr>, stop: Arc<AtomicBool>) -> thread::JoinHandle<Vec<(String, Duration)>> {
    thread::spawn(move || {
        let mut acknowledged = Vec::new();
        let mut number = 0;
        while !stop.load(Ordering::Acquire) {
            let name = format!("w/{number}");
            let begun = Instant::now();
            if is_added(servers[number % servers.len()], &name) {
                acknowledged.push((name, begun.elapsed()));
            }
            number += 1;
        }
        acknowledged
    })
}

fn is_added(server: SocketAddr, name: &str) -> bool {
    let path = format!("/v3/config/paths/add/{name}");
    let limit = Duration::from_secs(5);
    let answer = http::send("POST", server, &path, "{}", limit);
    if answer.is_err() {
        // A node that is down refuses at once.
        thread::sleep(Duration::from_millis(20));
    }
    answer.is_ok_and(|answer: Answer| answer.status == 200)
}

#[test]
fn acknowledged_changes_are_never_lost() {
    let _limit = limit(180);
    let mut cluster = form(Timers::Real);
    let mut total = 0;
    for run in 0..RUNS {
        let stop = Arc::new(AtomicBool::new(false));
        let servers = cluster.nodes.iter().map(Node::api_address).collect();
        let writer = keep_writing(servers, stop.clone());
        let settle = || thread::sleep(Duration::from_millis(300));
        settle();
        // Kill the leader, partition its successor, freeze the next leader, and finally kill all nodes at once.
        let leader = cluster.leader();
        cluster.nodes[leader].kill();
        settle();
        cluster.nodes[leader].start();
        cluster.wait_formed();
        let leader = cluster.leader();
        cluster.nodes[leader].cut_off("*");
        let others = [(leader + 1) % 3, (leader + 2) % 3];
        cluster.wait("another leader", |cluster| {
            let current_leader =
                cluster.nodes[others[0]].status().and_then(|status| status["leader"].as_str().map(str::to_owned));
            current_leader.is_some_and(|name| name != cluster.nodes[leader].name)
        });
        settle();
        cluster.nodes[leader].heal();
        let leader = cluster.leader();
        cluster.nodes[leader].freeze();
        thread::sleep(Duration::from_secs(1));
        cluster.nodes[leader].thaw();
        cluster.wait_formed();
        settle();
        for node in &mut cluster.nodes {
            node.kill();
        }
        for node in &mut cluster.nodes {
            node.start();
        }
        cluster.wait_formed();
        settle();
        stop.store(true, Ordering::Release);
        let acknowledged = writer.join().expect("the writer");
        wait_converged(&cluster);
        total += acknowledged.len();
        assert!(acknowledged.len() > 10, "run {run}: only {} were acknowledged", acknowledged.len());
        for node in &cluster.nodes {
            let present = configured(node);
            let lost: Vec<&String> =
                acknowledged.iter().map(|(name, _)| name).filter(|name| !present.contains(*name)).collect();
            assert!(lost.is_empty(), "run {run}: {} has lost {lost:?}", node.name);
        }
        // Reset the configuration, because the next run reuses the names.
        let file = "paths: {all_others: {}}\n";
        let import = json!({"name": "empty.yml", "text": file});
        write(&cluster.nodes[0], "POST", "/cluster/config/import", &import);
        wait_converged(&cluster);
        assert_eq!(configured(&cluster.nodes[2]), BTreeSet::from(["all_others".to_owned()]));
    }
    report(&format!("{total} acknowledged changes in {RUNS} runs, none lost"));
}

#[test]
fn changes_are_durable_and_quick() {
    let _limit = limit(90);
    let cluster = form(Timers::Patient);
    for paths in [0, 1000] {
        let names: Vec<String> =
            (0..paths).map(|n| format!("  p/{n}: {{source: 'rtsp://192.0.2.1/{n}', sourceOnDemand: yes}}\n")).collect();
        let text = format!("paths:\n  all_others:\n{}", names.concat());
        write(&cluster.nodes[0], "POST", "/cluster/config/import", &json!({"name": "many.yml", "text": text}));
        wait_converged(&cluster);
        let mut took = Figures::new(&format!("a change, with {paths} paths"));
        let begun = Instant::now();
        for n in 0..samples(20) {
            let (node, at) = (&cluster.nodes[n % 3], Instant::now());
            write(node, "PATCH", "/v3/config/pathdefaults/patch", &json!({"maxReaders": n + 1}));
            took.add(at.elapsed());
        }
        took.print_with(&format!("{:.0} a second", samples(20) as f64 / begun.elapsed().as_secs_f64()));
        took.assert_median(Duration::from_secs(2));
        let defaults = cluster.nodes[0].get("/v3/config/pathdefaults/get").expect("the defaults");
        assert_eq!(cluster.nodes[0].send("GET", "/v3/config/pathdefaults/get", &Value::Null).status, 200, "{defaults}");
    }
}

#[test]
fn standalone_api_edits_override_the_file() {
    let _limit = Deadline::seconds(60);
    let mut server = Server::with_paths("", "  cam: {maxReaders: 1}\n");
    let send = |server: &Server, method: &str, path: &str, body: Value| {
        let answer = http::send(method, server.api_address(), path, &body.to_string(), CHANGE).expect("a response");
        assert_eq!(answer.status, 200, "{path}: {}", answer.body);
    };
    send(&server, "POST", "/v3/config/paths/add/new", json!({"maxReaders": 4}));
    send(&server, "PATCH", "/v3/config/paths/patch/cam", json!({"maxReaders": 2}));
    send(&server, "PATCH", "/v3/config/global/patch", json!({"writeTimeout": "7s"}));
    let changed = server.ports().configuration("writeTimeout: 8s") + "  cam: {maxReaders: 5, readerHold: 3s}\n";
    server.rewrite(&changed);
    server.wait_log(&["`paths.cam.maxReaders` has changed in the file", "the API overrides it"]);
    server.wait_log(&["`writeTimeout` has changed in the file", "the API overrides it"]);
    server.wait_log(&["configuration reloaded"]);
    for _ in 0..2 {
        let cam = server.api("/v3/config/paths/get/cam").json();
        assert_eq!((&cam["maxReaders"], &cam["readerHold"]), (&json!(2), &json!("3s")));
        assert_eq!(server.api("/v3/config/paths/get/new").json()["maxReaders"], 4);
        assert_eq!(server.api("/v3/config/global/get").json()["writeTimeout"], "7s");
        server.terminate();
        server.process = launch(server.folder(), &changed);
        wait::until("the API", 30, || http::get(server.api_address(), "/v3/info").ok());
    }
    // Revision 0 is the file without any API changes.
    send(&server, "POST", "/cluster/config/rollback", json!({"revision": 0}));
    assert_eq!(server.api("/v3/config/paths/get/new").status, 404);
    assert_eq!(server.api("/v3/config/paths/get/cam").json()["maxReaders"], 5);
    let paths = server.api("/v3/paths/list").json();
    assert_eq!(
        (&paths["itemCount"], &paths["items"][0]["name"]),
        (&json!(1), &json!("cam")),
        "no client has connected yet"
    );
}

#[expect(clippy::print_stdout, reason = "prints measurements")]
fn report(text: &str) {
    println!("{text}");
}
