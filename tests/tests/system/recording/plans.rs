//! A change says what it does to footage, and a new camera leaves the footage of an earlier one alone.

use std::path::Path;

use serde_json::{Value, json};
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::server::Server;

use super::support::{
    TICK, assert_says, call, count_existing, recordings, run_weft, wait_footage, wait_round, write_days,
};
use crate::auth::setup::send_json;
use crate::cluster::edges::{add_path, join_scoped};

const DEFAULTS: &str = "pathDefaults: {record: yes, recordPath: 'r/%path/%s', recordDeleteAfter: 30d}";

/// The kind and the number of segments of each effect.
fn effects(answer: &Value) -> Vec<String> {
    let summary =
        |effect: &Value| format!("{} {}", effect["kind"].as_str().unwrap(), effect["segments"]).replace(" null", "");
    assert!(answer["error"].is_null(), "{answer}");
    answer["plan"].as_array().into_iter().flatten().map(summary).collect()
}

fn change(server: &Server, line: &str, body: &Value) -> Vec<String> {
    let (method, route) = line.split_once(' ').unwrap();
    effects(&send_json(server, method, &format!("/v3/config/{route}"), &body.to_string()).json())
}

#[test]
fn new_camera_keeps_the_footage_of_an_old_one() {
    let _limit = Deadline::seconds(120);
    let mut server = Server::with_paths(DEFAULTS, &format!("  tick: {{{TICK}}}\n  door:\n  yard:\n"));
    let root = server.folder().join("r");
    let [door, _] = ["door", "yard"].map(|path| write_days(&root.join(path), 0..20));
    wait_round(&root.join("tick"));
    let days = |days: u32| json!({"recordDeleteAfter": format!("{days}d")});

    assert_eq!(change(&server, "POST paths/rename/door", &json!({"name": "gate"})), ["footageLeft"]);
    for line in ["POST paths/add/door?dryRun=true", "POST paths/add/door"] {
        assert_eq!(change(&server, line, &days(3)), ["footageHeld 17", "footageInherited"], "{line}");
    }
    wait_round(&root.join("tick"));
    server.kill_and_start();
    assert_eq!(change(&server, "PATCH paths/patch/door", &days(2)), ["retentionChanged", "footageHeld 18"]);
    wait_footage(server.api_address(), "door", |door| {
        door["held"]["segments"] == 18 && door["retentionSeconds"] == 172_800
    });
    assert_eq!(call(server.api_address(), "POST", "/v3/recordings/release?dryRun=true", &Value::Null).status, 400);
    wait_round(&root.join("tick"));
    assert_eq!(count_existing(&door), 20);

    assert_eq!(change(&server, "DELETE paths/delete/all_others", &Value::Null).len(), 0);
    assert_eq!(change(&server, "DELETE paths/delete/yard", &Value::Null), ["footageLeft"]);
    assert_eq!(
        change(&server, "PATCH pathdefaults/patch", &days(3)),
        ["defaultOverridden", "retentionChanged", "footageLeft"]
    );
}

#[test]
fn plan_names_expiring_backlogs_and_nested_storages() {
    let _limit = Deadline::seconds(120);
    let server = Server::with_paths(DEFAULTS, "  door: {recordUploadPath: unmounted}\n");
    write_days(&server.folder().join("r/door"), 0..5);
    wait_footage(server.api_address(), "door", |door| door["uploadBacklog"]["segments"] == 5);
    let shorter = change(&server, "PATCH paths/patch/door?dryRun=true", &json!({"recordUploadDeleteAfter": "3d"}));
    assert_eq!(shorter, ["retentionChanged", "footageUnknown", "footageExpires 2"]);
    for (route, body, expected) in [
        ("rename/door", json!({"name": "gate"}), &["footageLeft"][..]),
        ("replace/door", json!({}), &[]),
        ("add/till", json!({"recordUploadPath": "unmounted/shop"}), &["footageUnreachable"]),
    ] {
        assert_eq!(change(&server, &format!("POST paths/{route}?dryRun=true"), &body), expected, "{route}");
    }
}

#[test]
fn node_changes_name_footage_without_a_copy() {
    let _limit = Deadline::seconds(180);
    let mut cluster = Cluster::with_real_timers(&[Setup::new("a").with(DEFAULTS)]);
    let shop = join_scoped(&mut cluster, &Setup::new("shop"));
    add_path(&cluster, "shop/door", &json!({"source": "rtsp://127.0.0.1:1/", "sourceNodes": ["shop"]}));
    let [at_core, at_shop] = [0, shop].map(|at| cluster.nodes[at].data().with_file_name("r").join("shop/door"));
    let files = write_days(&at_shop, 0..5);
    std::fs::create_dir_all(&at_core).unwrap();
    std::fs::copy(&files[0], at_core.join(files[0].file_name().unwrap())).unwrap();
    let plan = |node: &str, change: &str| {
        effects(&cluster.nodes[0].ask(&format!("/cluster/nodes/{node}/plan?change={change}")))
    };
    cluster.wait("the plan", |_| plan("shop", "remove") == ["quorumKept", "sourceUnplaced", "footageUnreachable 4"]);
    assert_eq!(plan("shop", "scope&paths=shop/door"), ["quorumKept"]);
    assert_eq!(plan("a", "drain"), ["quorumLost"]);

    let api = cluster.nodes[0].api_address();
    let weft = |arguments: &str, reply| run_weft(api, Path::new("/"), &format!("cluster {arguments}"), reply);
    let words = ["only shop has 4 segments of `shop/door`", "nothing was changed"];
    for command in ["remove shop", "drain shop", "scope shop --none"] {
        assert_says(weft(&format!("{command} --dry-run"), None), 0, &words);
    }
    assert_says(weft("remove shop", Some("n\n")), 1, &words);
    assert_eq!(call(api, "DELETE", "/cluster/nodes/shop?dryRun=true", &Value::Null).status, 400);
    cluster.wait("the edge to be in service", |cluster| cluster.sees(0, shop, "up"));

    cluster.nodes[shop].terminate();
    cluster.wait("the edge to be down", |cluster| cluster.sees(0, shop, "down"));
    assert_says(recordings(api, "release --dry-run"), 0, &["shop could not be asked"]);
    assert_says(weft("remove shop", None), 0, &["shop could not be asked", "may pull `shop/door`", "is removed"]);
}

#[test]
fn absent_edge_tells_cameras_apart() {
    let _limit = Deadline::seconds(180);
    let mut cluster = Cluster::with(&[Setup::new("a").with(DEFAULTS).with_path("shop/tick", TICK)]);
    let shop = join_scoped(&mut cluster, &Setup::new("shop"));
    let root = cluster.nodes[shop].data().with_file_name("r").join("shop");
    let [door, yard] = ["door", "yard"].map(|path| {
        add_path(&cluster, &format!("shop/{path}"), &json!({}));
        cluster.wait("the path", |_| cluster.nodes[shop].get(&format!("/v3/config/paths/get/shop/{path}")).is_some());
        write_days(&root.join(path), 0..10)
    });
    wait_round(&root.join("tick"));
    cluster.nodes[shop].terminate();
    for (route, body) in [
        ("rename/shop/door", json!({"name": "shop/gate"})),
        ("add/shop/door", json!({"recordDeleteAfter": "3d"})),
        ("rename/shop/yard", json!({"name": "shop/typo"})),
        ("rename/shop/typo", json!({"name": "shop/yard"})),
        ("replace/shop/yard", json!({"recordDeleteAfter": "3d"})),
    ] {
        assert_eq!(cluster.nodes[0].send("POST", &format!("/v3/config/paths/{route}"), &body).status, 200);
    }
    cluster.nodes[shop].start();
    cluster.wait("the same camera's footage to expire", |_| count_existing(&yard) == 3);
    assert_eq!(count_existing(&door), 10);
}
