//! An edge serves its site with or without the cluster, and the cluster does not trust it.
//!
//! The chaos experiments with `--namespaces` put edges behind real NAT routers.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use weft_tests::auth_server::unix_seconds;
use weft_tests::camera::Cameras;
use weft_tests::cluster::{Cluster, Node, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::numbered::StrictReader;
use weft_tests::rtsp::Player;
use weft_tests::{tools, wait};

use super::rejoin::{DAY_MICROS, age_certificate};

pub(crate) fn edge_token(cluster: &Cluster) -> String {
    cluster.wait_for("a token for an edge", |cluster| {
        let answer =
            cluster.nodes[0].send_as_owner("POST", "/cluster/tokens", &json!({"edge": true, "paths": ["all"]}));
        answer.json()["token"].as_str().map(str::to_owned)
    })
}

/// Joins an edge whose zone is its name.
pub(crate) fn join_edge(cluster: &mut Cluster, name: &str) -> usize {
    let (token, edge) = (edge_token(cluster), cluster.add(&Setup::new(name).in_zone(name)));
    cluster.nodes[edge].start_with(&["--mode", "edge", "--join", &token]);
    wait_rejoined(cluster, edge);
    edge
}

/// Runs `weft cluster` on the first node's machine.
pub(crate) fn administer(cluster: &Cluster, arguments: &str) -> String {
    let mut command = cluster.nodes[0].command();
    command.arg("cluster").args(arguments.split(' '));
    if cluster.nodes[0].is_running() {
        command.arg("--api").arg(format!("http://{}", cluster.nodes[0].api_address()));
    }
    tools::run(&mut command).trim().to_owned()
}

/// Joins an edge that has the paths under its name.
pub(crate) fn join_scoped(cluster: &mut Cluster, setup: &Setup) -> usize {
    let edge = cluster.add(setup);
    let token = administer(cluster, &format!("token --edge --paths {}/*", cluster.nodes[edge].name));
    cluster.nodes[edge].start_with(&["--mode", "edge", "--join", &token]);
    wait_rejoined(cluster, edge);
    edge
}

/// The content of all files in a folder and below it. A file may vanish meanwhile.
pub(crate) fn contents(folder: &Path) -> Vec<u8> {
    let read = |file: PathBuf| if file.is_dir() { contents(&file) } else { fs::read(file).unwrap_or_default() };
    fs::read_dir(folder).unwrap().flatten().flat_map(|entry| read(entry.path())).collect()
}

pub(crate) fn holds(haystack: &[u8], needle: impl AsRef<[u8]>) -> bool {
    haystack.windows(needle.as_ref().len()).any(|window| window == needle.as_ref())
}

/// Waits for the first node to see this owner. An edge with another scope never does.
pub(crate) fn wait_held(cluster: &Cluster, path: &str, owner: usize) {
    cluster.wait(&format!("the owner of {path}"), |cluster| cluster.owner_of(path) == Some(owner));
}

pub(crate) fn wait_rejoined(cluster: &Cluster, edge: usize) {
    cluster
        .wait("the edge to be up", |cluster| cluster.nodes[edge].ready() == Some(200) && cluster.sees(0, edge, "up"));
}

pub(crate) fn add_path(cluster: &Cluster, name: &str, keys: &Value) {
    let answer = cluster.nodes[0].send("POST", &format!("/v3/config/paths/add/{name}"), keys);
    assert_eq!(answer.status, 200, "{}", answer.body);
}

pub(crate) fn play(node: &Node, path: &str) -> Player {
    let mut player = Player::start(node.rtsp_address(), &format!("rtsp://{}/{path}", node.rtsp_address()));
    receive(&mut player);
    player
}

pub(crate) fn receive(player: &mut Player) {
    player.next(Instant::now() + Duration::from_secs(20)).expect("the reader stays connected").expect("media arrives");
}

pub(crate) fn is_live(node: &Node, path: &str) -> bool {
    node.get(&format!("/v3/paths/get/{path}?local=true")).is_some_and(|path| path["ready"] == true)
}

#[test]
fn edges_exchange_media_and_make_no_changes() {
    let _limit = Deadline::seconds(120);
    let cameras = Cameras::start();
    let mut cluster = Cluster::form(&["a", "b", "c"]);
    let (shop, ship) = (join_edge(&mut cluster, "shop"), join_edge(&mut cluster, "ship"));
    let nodes = cluster.nodes[0].ask("/cluster/nodes");
    let count = |role: &str| nodes.as_array().unwrap().iter().filter(|node| node["role"] == role).count();
    assert_eq!((count("voter"), count("edge")), (3, 2), "{nodes}");
    assert!(!cluster.nodes[shop].data().join("ca.key").exists());

    let _publisher = cluster.publish_numbered(shop, "live", 1);
    cluster.wait_owner("live", Some("shop"));
    for at in [0, ship] {
        StrictReader::start(cluster.nodes[at].rtsp_address(), "live").read_from(1, 10).unwrap();
    }
    cluster.wait("one edge to list the other's publisher", |cluster| {
        let sessions = cluster.nodes[ship].ask("/v3/rtspsessions/list");
        sessions["items"].as_array().unwrap().iter().any(|session| session["node"] == "shop")
    });

    // A reader starts an on-demand source on a node that may pull it, in both directions.
    add_path(
        &cluster,
        "till",
        &json!({"source": cameras.url("till"), "sourceOnDemand": true, "sourceZone": "shop", "record": true}),
    );
    add_path(&cluster, "lobby", &json!({"source": cameras.url("lobby"), "sourceOnDemand": true}));
    cluster.wait("the paths on all nodes", |cluster| {
        cluster.nodes.iter().all(|node| node.get("/v3/config/paths/get/lobby").is_some())
    });
    let _players = [play(&cluster.nodes[1], "till"), play(&cluster.nodes[ship], "lobby")];
    assert_eq!(cluster.wait_owned("till"), shop);
    assert!(cluster.wait_owned("lobby") < 3, "an edge got a source that does not name it");

    for at in [0, ship] {
        cluster.wait("the edge's recording to be listed elsewhere", |cluster| {
            cluster.nodes[at]
                .get("/v3/recordings/get/till")
                .is_some_and(|recording| recording["segments"][0].is_object())
        });
    }

    let changes = [
        ("POST", "/v3/config/paths/add/new", json!({})),
        ("POST", "/cluster/tokens", json!({"edge": true, "paths": ["all"]})),
        ("POST", "/cluster/rekey", Value::Null),
        ("DELETE", "/cluster/nodes/a", Value::Null),
        ("POST", "/cluster/paths/move", json!({"path": "lobby", "node": "shop"})),
    ];
    for (method, route, body) in changes {
        let answer = cluster.nodes[shop].send_as_owner(method, route, &body);
        assert!(answer.status == 409 && answer.body.contains("a core node (a, b, c)"), "{route}: {}", answer.body);
    }

    assert_eq!(cluster.nodes[0].send("DELETE", "/cluster/nodes/ship", &Value::Null).status, 200);
    let said = wait::until("the removed edge to exit", 20, || cluster.nodes[ship].ended());
    assert!(said.contains("removed from the cluster"), "{said}");
}

#[test]
fn edge_restarts_without_uplink_and_rejoins() {
    let _limit = Deadline::seconds(120);
    let cameras = Cameras::start();
    let mut cluster = Cluster::form_with_real_timers(&["a"]);
    let edge = join_edge(&mut cluster, "shop");
    add_path(&cluster, "zoned", &json!({"source": cameras.url("zoned"), "sourceZone": "shop"}));
    add_path(
        &cluster,
        "single",
        &json!({"source": cameras.url("single"), "sourceNodes": ["shop"], "sourceExclusive": true}),
    );
    add_path(&cluster, "door", &json!({"source": cameras.url("door"), "sourceNodes": ["shop"]}));
    let all_live =
        |cluster: &Cluster| ["zoned", "single", "door"].iter().all(|path| is_live(&cluster.nodes[edge], path));
    cluster.wait("the edge to pull its sources", all_live);

    age_certificate(&mut cluster, edge, 200 * DAY_MICROS);
    cluster.nodes[0].kill();
    cluster.nodes[edge].start();
    cluster.wait("the source that names the edge alone", |cluster| is_live(&cluster.nodes[edge], "door"));
    let mut local = play(&cluster.nodes[edge], "door");
    assert_eq!(cluster.nodes[edge].ask_ready(), 503);
    assert_eq!([cameras.readers("zoned"), cameras.readers("single")], [0, 0]);

    let connections = cameras.accesses_of("door").len();
    cluster.nodes[0].start();
    wait_rejoined(&cluster, edge);
    cluster.wait("the edge to pull all its sources again", all_live);
    cluster.wait_owner("door", Some("shop"));
    play(&cluster.nodes[0], "door");
    receive(&mut local);
    assert_eq!(cameras.accesses_of("door").len(), connections, "rejoining interrupted the source");
}

#[test]
fn cut_off_edge_takes_and_records_its_publishers() {
    let _limit = Deadline::seconds(120);
    let mut cluster = Cluster::form_with_real_timers(&["a"]);
    let edge = join_edge(&mut cluster, "shop");
    for name in ["till", "taken"] {
        add_path(&cluster, name, &json!({"sourceNodes": ["shop"], "record": true, "recordPartDuration": "200ms"}));
    }
    cluster.wait("the paths on the edge", |cluster| cluster.nodes[edge].get("/v3/config/paths/get/taken").is_some());
    cluster.nodes[0].kill();
    cluster.wait("the edge to notice", |cluster| cluster.nodes[edge].log().contains("this edge is cut off"));
    let _first = cluster.publish_numbered(edge, "till", 1);
    let _publishers = [cluster.publish_numbered(edge, "till", 2), cluster.publish_numbered(edge, "taken", 3)];
    let mut local = play(&cluster.nodes[edge], "till");
    cluster.wait("the recording", |cluster| cluster.nodes[edge].data().with_file_name("recordings/till").exists());
    assert!(cluster.try_publish(edge, "unnamed").is_err());

    // The centre returns first, and gets a publisher of its own.
    cluster.nodes[edge].freeze();
    cluster.nodes[0].start();
    cluster.wait("the centre", |cluster| cluster.nodes[0].ready() == Some(200));
    let _central = cluster.publish_numbered(0, "taken", 4);
    cluster.nodes[edge].thaw();
    wait_rejoined(&cluster, edge);
    cluster.wait_owner("till", Some("shop"));
    StrictReader::start(cluster.nodes[0].rtsp_address(), "till").read_from(2, 10).unwrap();
    receive(&mut local);
    cluster.wait("the edge to give way", |cluster| cluster.nodes[edge].log().contains("publisher left"));
    assert_eq!(cluster.owner_of("taken"), Some(0));
}

#[test]
fn edge_with_a_wrong_clock_joins_and_returns() {
    let _limit = Deadline::seconds(120);
    let mut cluster = Cluster::form(&["a"]);
    let days_since_1970 = (unix_seconds() / 86_400).cast_signed();
    let (token, edge) = (edge_token(&cluster), cluster.add(&Setup::new("shop")));
    for (days, who) in [(-days_since_1970, 1), (400, 2)] {
        cluster.nodes[edge].shift_clock(days);
        cluster.nodes[edge].start_with(&["--mode", "edge", "--join", &token]);
        wait_rejoined(&cluster, edge);
        let path = format!("live{who}");
        let _publisher = cluster.publish_numbered(edge, &path, who);
        cluster.wait_owner(&path, Some("shop"));
        StrictReader::start(cluster.nodes[0].rtsp_address(), &path).read_from(who, 10).unwrap();
    }
    assert!(!cluster.nodes[edge].log().contains("certificate renewed"));

    let (token, core) = (cluster.nodes[0].token(60), cluster.add(&Setup::new("b")));
    cluster.nodes[core].shift_clock(-30);
    cluster.nodes[core].start_with(&["--join", &token]);
    let said = wait::until("the core node to exit", 20, || cluster.nodes[core].ended());
    assert!(said.contains("correct its clock"), "{said}");
}

#[test]
fn box_with_its_own_changes_refuses_a_token() {
    let _limit = Deadline::seconds(60);
    let mut cluster = Cluster::form(&["a"]);
    let (token, shop) = (edge_token(&cluster), cluster.add(&Setup::new("shop")));
    cluster.nodes[shop].start_with(&["--mode", "cluster"]);
    cluster.wait("a cluster of its own", |cluster| cluster.nodes[shop].ready() == Some(200));
    assert_eq!(cluster.nodes[shop].send("POST", "/v3/config/paths/add/till", &json!({})).status, 200);
    cluster.nodes[shop].start_with(&["--join", &token]);
    let said = wait::until("the node to exit", 20, || cluster.nodes[shop].ended());
    assert!(said.contains("weft cluster leave"), "{said}");
}

#[test]
fn absent_edge_rejoins_by_token_after_rekey() {
    let _limit = Deadline::seconds(120);
    let mut cluster = Cluster::form_with_real_timers(&["a"]);
    let (present, absent) = (join_edge(&mut cluster, "shop"), join_edge(&mut cluster, "ship"));
    cluster.nodes[absent].kill();
    let answer = cluster.nodes[0].send("POST", "/cluster/rekey", &Value::Null);
    assert_eq!(answer.json()["nodes"], 2, "{}", answer.body);

    cluster.nodes[absent].start();
    cluster.wait("advice in the log", |cluster| {
        cluster.nodes[absent].log().contains("keys were rotated while it was away")
    });
    let token = edge_token(&cluster);
    cluster.nodes[absent].start_with(&["--join", &token]);
    wait_rejoined(&cluster, absent);
    wait_rejoined(&cluster, present);
    let _publisher = cluster.publish_numbered(present, "live", 1);
    cluster.wait_owner("live", Some("shop"));
    StrictReader::start(cluster.nodes[absent].rtsp_address(), "live").read_for(Duration::from_millis(200)).unwrap();
    assert_eq!(cluster.nodes[0].ask("/cluster/nodes").as_array().unwrap().len(), 3, "it is the same member");
}

#[test]
fn wrong_token_or_name_is_refused() {
    let _limit = Deadline::seconds(60);
    let mut cluster = Cluster::form(&["a"]);
    let cases = [
        ("shop", cluster.nodes[0].token(60), "weft cluster token --edge"),
        ("a", edge_token(&cluster), "unique `cluster.node`"),
    ];
    for (name, token, advice) in cases {
        let node = cluster.add(&Setup::new(name));
        cluster.nodes[node].start_with(&["--mode", "edge", "--join", &token]);
        let said = wait::until("the node to exit", 20, || cluster.nodes[node].ended());
        assert!(said.contains(advice), "{said}");
    }
}
