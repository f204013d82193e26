//! Footage that awaits its upload outlives a change of its path.

use std::fs;

use serde_json::json;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::server::Server;

use super::support::{TICK, assert_says, count_existing, recordings, wait_problem, wait_round, write_days};
use crate::auth::setup::send_json;
use crate::cluster::edges::join_scoped;

const DEFAULTS: &str = "pathDefaults: {record: yes, recordPath: 'r/%path/%s'}";

/// The storage has a relative name, so each node has its own folder for it. That of the edge is an empty mount point.
#[test]
fn backlog_of_an_edge_reaches_its_storage() {
    let _limit = Deadline::seconds(180);
    let paths = ["shop/renamed", "shop/deleted", "shop/replaced"];
    let core =
        paths.iter().fold(Setup::new("a").with(DEFAULTS), |core, path| core.with_path(path, "recordUploadPath: nas"));
    let mut cluster = Cluster::with(&[core.with_path("shop/tick", TICK)]);
    let shop = join_scoped(&mut cluster, &Setup::new("shop"));
    let [storage, mount_point] = [0, shop].map(|at| cluster.nodes[at].data().with_file_name("nas"));
    fs::create_dir(&mount_point).unwrap();
    let root = mount_point.with_file_name("r");
    let backlog = paths.map(|path| write_days(&root.join(path), 2..5)).concat();
    wait_round(&root.join("shop/tick"));

    for (method, route, body) in [
        ("POST", "rename/shop/renamed", json!({"name": "shop/till"})),
        ("DELETE", "delete/shop/till", json!({})),
        ("DELETE", "delete/shop/deleted", json!({})),
        ("POST", "replace/shop/replaced", json!({})),
    ] {
        assert_eq!(cluster.nodes[0].send_as_owner(method, &format!("/v3/config/paths/{route}"), &body).status, 200);
    }
    cluster.wait("the last change", |_| {
        cluster.nodes[shop].ask("/v3/config/paths/get/shop/replaced")["recordUploadPath"] == ""
    });
    wait_round(&root.join("shop/tick"));
    assert_eq!(count_existing(&backlog), 9);

    fs::create_dir(&storage).unwrap();
    cluster.wait("the uploads", |_| {
        paths.iter().all(|path| fs::read_dir(storage.join(path)).is_ok_and(|days| days.count() == 3))
    });
    cluster.wait("the local files to expire", |_| count_existing(&backlog) == 0);
    assert_eq!(fs::read_dir(mount_point).unwrap().count(), 0);
}

#[test]
fn backlog_of_a_forgotten_storage_is_held() {
    let _limit = Deadline::seconds(120);
    let server =
        Server::with_paths(DEFAULTS, &format!("  tick: {{{TICK}}}\n  door: {{recordUploadPath: unmounted}}\n"));
    let api = server.api_address();
    let root = server.folder().join("r");
    let backlog = write_days(&root.join("door"), 2..5);
    wait_round(&root.join("tick"));
    assert_says(recordings(api, "forget unmounted --yes"), 1, &["in use"]);
    assert_eq!(send_json(&server, "DELETE", "/v3/config/paths/delete/door", "{}").status, 200);
    assert_says(recordings(api, "forget other --yes"), 1, &["earlier storages: unmounted"]);
    assert_says(recordings(api, "forget unmounted --yes"), 0, &["Forgot unmounted"]);
    assert!(wait_problem(api, "held").contains("were not uploaded"));
    wait_round(&root.join("tick"));
    assert_eq!(count_existing(&backlog), 3);
    assert_says(recordings(api, "release door --yes"), 0, &["3 segments"]);
    weft_tests::wait::until("the deletion", 40, || (count_existing(&backlog) == 0).then_some(()));
}

#[test]
fn upgrade_uploads_stranded_files() {
    let old = weft_tests::tools::release("f2b4f03");
    let _limit = Deadline::seconds(180);
    let paths = ["renamed", "deleted"];
    let setup =
        paths.iter().fold(Setup::new("a").with(DEFAULTS), |setup, path| setup.with_path(path, "recordUploadPath: nas"));
    let mut cluster = Cluster::with(&[setup.with_path("tick", TICK)]);
    let node = &mut cluster.nodes[0];
    let [root, storage] = ["r", "nas"].map(|name| node.data().with_file_name(name));
    node.kill();
    node.wipe();
    let _ = fs::remove_dir_all(&root);
    let backlog = paths.map(|path| write_days(&root.join(path), 2..5)).concat();
    node.set_program(Some(old));
    node.start();
    cluster.wait_formed();
    wait_round(&root.join("tick"));

    let node = &mut cluster.nodes[0];
    // With `all_others`, that release would delete the files.
    for (method, route) in [("DELETE", "delete/all_others"), ("POST", "rename/renamed"), ("DELETE", "delete/deleted")] {
        assert_eq!(
            node.send_as_owner(method, &format!("/v3/config/paths/{route}"), &json!({"name": "till"})).status,
            200
        );
    }
    wait_round(&root.join("tick"));
    fs::create_dir(&storage).unwrap();
    node.start();
    wait_round(&root.join("tick"));
    let stored_days = || paths.iter().flat_map(|path| fs::read_dir(storage.join(path))).flatten().count();
    assert_eq!((count_existing(&backlog), stored_days()), (6, 0));

    node.set_program(None);
    node.start();
    cluster.wait("the uploads", |_| stored_days() == 6);
    cluster.wait("the local files to expire", |_| count_existing(&backlog) == 0);
}
