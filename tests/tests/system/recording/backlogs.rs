//! Footage that awaits its upload outlives a change of its path.

use std::fs;

use serde_json::{Value, json};
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::server::Server;
use weft_tests::wait;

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
    wait::until("the deletion", 40, || (count_existing(&backlog) == 0).then_some(()));
}

/// The rules that release 0.3.0 stored for a path with the storage `nas`.
fn rules_of_0_3_0(path: &str) -> Value {
    let retention = |micros: i64| json!({"afterMicros": micros, "isEnforced": true, "entry": path, "source": "builtIn", "revision": 1});
    json!({"%path/%s.mp4": {
        "retention": retention(86_400_000_000),
        "upload": {"storage": "nas", "retention": retention(i64::MAX)},
        "deletesOldest": false,
        "deletesBeforeUpload": false,
        "deletesThroughLinks": false,
        "usesCaptureTime": false,
    }})
}

/// Release 0.3.0 stopped uploading the backlog of a path that was renamed or deleted, and remembered no storages.
#[test]
fn upgrade_uploads_stranded_files() {
    let _limit = Deadline::seconds(180);
    // With `all_others`, that release would have deleted the files.
    let entries = format!("  tick: {{{TICK}}}\n  till: {{recordUploadPath: nas}}\n");
    let mut server = Server::configured(|ports| ports.configuration(DEFAULTS).replace("  all_others:\n", &entries));
    server.terminate();
    let [data, root, storage] = ["data", "r", "nas"].map(|name| server.folder().join(name));
    fs::remove_dir_all(data).unwrap();

    let paths = ["renamed", "deleted"];
    let backlog = paths.map(|path| write_days(&root.join(path), 2..5)).concat();
    let notes = json!({
        "id": "4fe67d6ae1bc4777a6bb2e2d28ae60d6",
        "paths": {"renamed": rules_of_0_3_0("renamed"), "deleted": rules_of_0_3_0("deleted")},
    });
    fs::write(root.join(".weft-retention.json"), notes.to_string()).unwrap();
    fs::create_dir(&storage).unwrap();

    server.start_again();
    let stored_days = || paths.iter().flat_map(|path| fs::read_dir(storage.join(path))).flatten().count();
    wait::until("the uploads", 30, || (stored_days() == 6).then_some(()));
    wait::until("the local files to expire", 30, || (count_existing(&backlog) == 0).then_some(()));
}
