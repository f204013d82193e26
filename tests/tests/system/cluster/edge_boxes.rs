//! Boxes are made from one image, are copied, lose their files, and outlive their centre.

use std::fs;
use std::net::SocketAddr;
use std::process::Command;

use serde_json::{Value, json};
use weft_tests::camera::Cameras;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::problems::{wait_end, wait_start};
use weft_tests::{http, ports, tools, wait};

use super::edges::{add_path, administer, is_live, join_scoped, play, receive, wait_held, wait_rejoined};

/// Joins the edge `shop`, and waits until it pulls its camera.
fn open_shop(cluster: &mut Cluster, cameras: &Cameras) -> usize {
    let shop = join_scoped(cluster, &Setup::new("shop"));
    add_path(cluster, "shop/door", &json!({"source": cameras.url("door"), "sourceNodes": ["shop"]}));
    cluster.wait("the camera", |cluster| is_live(&cluster.nodes[shop], "shop/door"));
    shop
}

fn wait_door(cluster: &Cluster, shop: usize) {
    wait_rejoined(cluster, shop);
    wait_held(cluster, "shop/door", shop);
    play(&cluster.nodes[0], "shop/door");
}

#[test]
fn one_token_admits_many_boxes_without_paths() {
    let _limit = Deadline::seconds(120);
    let cameras = Cameras::start();
    let mut cluster = Cluster::form_with_real_timers(&["a"]);
    add_path(&cluster, "door", &json!({"source": cameras.url("door"), "sourceNodes": ["one"]}));
    let year = 1972 + weft_tests::auth_server::unix_seconds() / (365 * 86_400);
    let token = administer(&cluster, &format!("token --edge --uses 5 --until {year}-01-31"));
    let boot = |cluster: &mut Cluster, name: &str| {
        let edge = cluster.add(&Setup::new(name));
        cluster.nodes[edge].start_with(&["--mode", "edge", "--join", &token]);
        edge
    };
    let [one, two] = ["one", "two"].map(|name| boot(&mut cluster, name));
    [one, two].into_iter().for_each(|edge| wait_rejoined(&cluster, edge));
    assert!(cluster.try_publish(two, "live").is_err() && cameras.readers("door") == 0);
    let table = administer(&cluster, "nodes");
    assert!(table.lines().any(|row| row.contains(&cluster.nodes[one].peer()) && row.ends_with("none")), "{table}");
    administer(&cluster, "scope one --paths door");
    wait_held(&cluster, "door", one);

    cluster.nodes[two].terminate();
    let namesake = boot(&mut cluster, "two");
    let said = wait::until("the namesake to exit", 20, || cluster.nodes[namesake].ended());
    assert!(said.contains("unique `cluster.node`"), "{said}");

    let listed = administer(&cluster, "tokens");
    let row = listed.lines().find(|row| row.contains("2 of 5")).unwrap_or_else(|| panic!("{listed}"));
    assert!(row.contains(&format!("{year}-0")), "{row}");
    administer(&cluster, &format!("revoke {}", row.split(' ').next().unwrap()));
    let late = boot(&mut cluster, "three");
    let said = wait::until("the late box to exit", 20, || cluster.nodes[late].ended());
    assert!(said.contains("token"), "{said}");

    // The token is still in the image of a box that has joined.
    cluster.nodes[one].start_with(&["--mode", "edge", "--join", &token]);
    wait_rejoined(&cluster, one);
    for mistake in
        [json!({"edge": true, "path": "door"}), json!({"paths": ["door"]}), json!({"edge": true, "paths": ["a b"]})]
    {
        assert_eq!(cluster.nodes[0].send_as_owner("POST", "/cluster/tokens", &mistake).status, 400, "{mistake}");
    }
}

#[test]
fn centre_shows_a_copy_and_keeps_the_original() {
    let _limit = Deadline::seconds(120);
    let (cameras, metrics) = (Cameras::start(), SocketAddr::from(([127, 0, 0, 1], ports::tcp())));
    let mut cluster =
        Cluster::with_real_timers(&[Setup::new("a").with(&format!("metrics: yes\nmetricsAddress: {metrics}"))]);
    let shop = open_shop(&mut cluster, &cameras);
    let mut player = play(&cluster.nodes[0], "shop/door");
    for (name, reason) in [("shop", "duplicate"), ("other", "renamed")] {
        let copy = cluster.add(&Setup::new(name));
        tools::run(Command::new("cp").arg("-r").arg(cluster.nodes[shop].data()).arg(cluster.nodes[copy].data()));
        cluster.nodes[copy].start();
        let refused = cluster.wait_for("the centre to show the copy", |cluster| {
            let is_complete = |it: &&Value| it["reason"] == reason && !it["holderAddress"].is_null();
            cluster.nodes[0].status()?["refused"].as_array()?.iter().find(is_complete).cloned()
        });
        assert_eq!(refused["holderAddress"], cluster.nodes[shop].peer(), "{refused}");
        assert_eq!(refused["address"], cluster.nodes[copy].peer(), "{refused}");
        let series = format!(r#"weft_edge_refused_boxes{{node="{name}",reason="{reason}"}} 1"#);
        assert!(http::get(metrics, "/metrics").unwrap().body.contains(&series));
        cluster.wait("the copy to say why", |it| {
            it.nodes[copy].answer("/ready").is_some_and(|it| it.body.contains("data folder"))
        });
    }
    receive(&mut player);
    assert_eq!(cameras.accesses_of("door").len(), 1, "a copy has pulled the camera");
}

#[test]
fn edge_fetches_a_lost_view_again() {
    let _limit = Deadline::seconds(120);
    let cameras = Cameras::start();
    let mut cluster = Cluster::form_with_real_timers(&["a"]);
    let shop = open_shop(&mut cluster, &cameras);
    // Both `view` and `members` hold the centre's addresses.
    for (lost, content) in [("view", ""), ("view", "weft view 1\ndamaged"), ("members", "")] {
        cluster.nodes[shop].kill();
        for file in [lost, "raft.redb", "node"] {
            fs::write(cluster.nodes[shop].data().join(file), content).unwrap();
        }
        cluster.nodes[shop].start();
        wait_door(&cluster, shop);
    }
}

#[test]
fn edges_return_after_recover_and_with_approval_after_restore() {
    let _limit = Deadline::seconds(180);
    let cameras = Cameras::start();
    let mut cluster = Cluster::form_with_real_timers(&["a"]);
    let shop = open_shop(&mut cluster, &cameras);
    let stolen = join_scoped(&mut cluster, &Setup::new("stolen"));
    let backup = cluster.nodes[0].data().with_file_name("backup");
    administer(&cluster, &format!("backup {}", backup.display()));
    cluster.nodes[stolen].terminate();
    administer(&cluster, "remove stolen --yes");
    let late = join_scoped(&mut cluster, &Setup::new("late"));
    let refusal = cluster.nodes[stolen].command().args(["cluster", "recover", "--force"]).output().unwrap();
    assert!(String::from_utf8_lossy(&refusal.stderr).contains("data folder of an edge"), "{refusal:?}");

    cluster.nodes[0].kill();
    assert!(administer(&cluster, "recover --force").contains("return by themselves"));
    cluster.nodes[0].start();
    wait_door(&cluster, shop);

    cluster.nodes[0].kill();
    cluster.nodes[0].wipe();
    cluster.expect_restore();
    assert!(administer(&cluster, &format!("restore {}", backup.display())).contains("weft cluster approve"));
    cluster.nodes[0].start();
    cluster.nodes[stolen].start();
    let waiting = |cluster: &Cluster| cluster.nodes[0].status().and_then(|it| it["refused"].as_array().map(Vec::len));
    cluster.wait("all boxes to ask", |cluster| waiting(cluster) == Some(3));
    let api = cluster.nodes[0].api_address();
    wait_start(api, "edgeRefused", &["stolen"]);
    assert!(administer(&cluster, "approve shop").ends_with("shop/*"));
    assert!(administer(&cluster, "approve late").ends_with("none"));
    wait_door(&cluster, shop);
    wait_rejoined(&cluster, late);
    assert_eq!(cluster.nodes[0].ask("/cluster/nodes").as_array().map(Vec::len), Some(3));
    assert_ne!(cluster.nodes[stolen].ready(), Some(200));
    assert_eq!(cluster.nodes[0].send_as_owner("POST", "/cluster/nodes/nobody/approve", &json!({})).status, 404);
    assert_eq!(cameras.accesses_of("door").len(), 1, "the camera was interrupted");
    administer(&cluster, "approve stolen");
    wait_end(api, "edgeRefused");
}
