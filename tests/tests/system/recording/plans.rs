//! A change says what it does to footage, and a new camera leaves the footage of an earlier one alone.

use std::path::Path;

use serde_json::{Value, json};
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::server::Server;

use super::stored_files_of;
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
    let mut server = Server::with_paths(DEFAULTS, &format!("  tick: {{{TICK}}}\n  door:\n  hall:\n  till:\n  yard:\n"));
    let root = server.folder().join("r");
    let [door, till, _] = ["door", "till", "yard"].map(|path| write_days(&root.join(path), 0..20));
    wait_round(&root.join("tick"));
    let days = |days: u32| json!({"recordDeleteAfter": format!("{days}d")});

    assert_eq!(change(&server, "POST paths/rename/door", &json!({"name": "gate"})), ["footageLeft"]);
    for line in ["POST paths/add/door?dryRun=true", "POST paths/add/door"] {
        assert_eq!(change(&server, line, &days(3)), [""; 0], "{line}");
    }
    assert_eq!(change(&server, "DELETE paths/delete/till", &Value::Null), ["footageLeft"]);
    for line in ["POST paths/add/till?dryRun=true", "POST paths/add/till"] {
        assert_eq!(change(&server, line, &days(3)), ["footageHeld 17", "footageInherited"], "{line}");
    }
    wait_round(&root.join("tick"));
    server.kill_and_start();
    assert_eq!(change(&server, "PATCH paths/patch/door", &days(2)), ["retentionChanged"]);
    assert_eq!(change(&server, "PATCH paths/patch/till", &days(2)), ["retentionChanged", "footageHeld 1"]);
    wait_footage(server.api_address(), "till", |till| {
        till["held"]["segments"] == 18 && till["retentionSeconds"] == 172_800
    });
    assert_eq!(call(server.api_address(), "POST", "/v3/recordings/release?dryRun=true", &Value::Null).status, 400);
    wait_round(&root.join("tick"));
    assert_eq!([count_existing(&door), count_existing(&till)], [20, 20]);
    assert_eq!(change(&server, "PATCH paths/patch/gate", &days(7)), ["retentionChanged", "footageExpires 13"]);
    wait_footage(server.api_address(), "gate", |gate| gate["local"]["segments"] == 7);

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
        ("add/till", json!({"recordUploadPath": "unmounted/shop"}), &["footageUnreachable", "storageFails"]),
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
    assert_says(weft("remove shop", None), 1, &["needs --yes", "nothing was changed"]);
    assert_says(weft("remove shop --yes", None), 0, &["shop could not be asked", "may pull `shop/door`", "is removed"]);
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

#[test]
fn renamed_footage_follows_on_an_edge_and_in_the_storage() {
    let _limit = Deadline::seconds(180);
    let storage = tempfile::tempdir().unwrap();
    let upload = format!("recordUploadPath: '{}', recordUploadDeleteAfter", storage.path().display());
    let setup = Setup::new("a").with(DEFAULTS).with_path("shop/tick", TICK).with_path("tick", &format!("{upload}: 2s"));
    let mut cluster = Cluster::with(&[setup.with_path("shop/door", &format!("{upload}: 30d"))]);
    let shop = join_scoped(&mut cluster, &Setup::new("shop"));
    cluster.nodes[shop].terminate();
    let door = write_days(&cluster.nodes[shop].data().with_file_name("r").join("shop/door"), 0..10);
    cluster.nodes[shop].start();
    cluster.wait("the uploads", |_| stored_files_of(storage.path(), "shop/door").len() == 10);
    wait_footage(cluster.nodes[0].api_address(), "shop/door", |door| door["local"]["segments"] == 10);
    let send = |method, route: &str, body| {
        effects(&cluster.nodes[0].send_as_owner(method, &format!("/v3/config/paths/{route}"), &body).json())
    };
    assert_eq!(send("POST", "rename/shop/door", json!({"name": "shop/gate"})), ["footageLeft"]);
    let shorter = json!({"recordDeleteAfter": "3d", "recordUploadDeleteAfter": "6d"});
    cluster.wait("a plan with all uploads", |_| {
        send("PATCH", "patch/shop/gate?dryRun=true", shorter.clone())[2..] == ["footageExpires 7", "footageExpires 4"]
    });
    send("PATCH", "patch/shop/gate", shorter);
    cluster.wait("the footage to expire", |_| {
        count_existing(&door) == 3 && stored_files_of(storage.path(), "shop/door").len() == 6
    });
}

#[test]
fn later_storage_knows_of_a_rename() {
    let _limit = Deadline::seconds(120);
    let storage = tempfile::tempdir().unwrap();
    let keys = format!("{DEFAULTS}\napiPrivilegedIPs: [127.0.0.1]");
    let mut server = Server::with_paths(&keys, &format!("  tick: {{{TICK}}}\n  door:\n"));
    let root = server.folder().join("r");
    write_days(&root.join("door"), 0..10);
    wait_round(&root.join("tick"));
    change(&server, "POST paths/rename/door", &json!({"name": "gate"}));
    change(&server, "POST paths/add/door", &json!({}));
    wait_round(&root.join("tick"));
    // The storage notes the name before the renamed path uses it.
    let upload = json!({"recordUploadPath": storage.path(), "recordUploadDeleteAfter": "90d"});
    change(&server, "PATCH paths/patch/door", &upload);
    wait_footage(server.api_address(), "gate", |_| stored_files_of(storage.path(), "door").len() == 10);
    server.kill_and_start();
    wait_footage(server.api_address(), "gate", |_| storage.path().join(".weft-retention.json").exists());
    change(&server, "PATCH paths/patch/gate", &upload);
    wait_footage(server.api_address(), "gate", |gate| gate["stored"]["segments"] == 10);
    let plan = |path| {
        change(&server, &format!("PATCH paths/patch/{path}?dryRun=true"), &json!({"recordUploadDeleteAfter": "3d"}))
    };
    assert_eq!(plan("door"), ["retentionChanged"]);
    assert_eq!(plan("gate"), ["retentionChanged", "footageExpires 7"]);
}
