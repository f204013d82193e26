//! `weft cluster retire` drains, evacuates and removes a node.

use std::path::Path;

use serde_json::json;
use weft_tests::camera::Cameras;
use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;

use super::support::{assert_says, change, run_weft, write_days};
use super::{files, wait_files};

const DEFAULTS: &str = "pathDefaults: {record: yes, recordPath: 'r/%path/%s', recordDeleteAfter: 30d}";

fn retire(cluster: &Cluster, arguments: &str) -> (i32, String) {
    run_weft(cluster.nodes[0].api_address(), Path::new("/"), &format!("cluster retire {arguments}"), None)
}

#[test]
fn failed_retirement_can_be_repeated() {
    let _limit = Deadline::seconds(180);
    let cameras = Cameras::start();
    let source = format!("source: '{}'", cameras.url("door"));
    let setup =
        |name| Setup::new(name).with(DEFAULTS).with_path("door", &source).with_path("big", "recordMinFree: 50%");
    let cluster = Cluster::with(&["a", "b"].map(setup));
    let [kept, retired] = [0, 1].map(|node| cluster.nodes[node].data().with_file_name("r"));
    cluster.wait_readable("door");
    cluster.move_to(1, "door");
    wait_files(&retired.join("door"), 1);
    write_days(&retired.join("big"), 2..5);

    cluster.wait("the plan", |cluster| retire(cluster, "b --dry-run").1.contains("will be saved first"));
    assert_says(retire(&cluster, "b --dry-run"), 0, &["other nodes take over `door`", "nothing was changed"]);
    assert!(cluster.sees(0, 1, "up"));

    // No node may take the footage of `big`.
    assert_says(retire(&cluster, "b --deadline 20s"), 1, &["[2/3]", "enough free space", "run the command again"]);
    assert!(cluster.sees(0, 1, "draining"));
    assert_eq!(cluster.owner_of("door"), Some(0));

    change(cluster.nodes[0].api_address(), "POST", "paths/replace/big", &json!({}));
    assert_says(retire(&cluster, "b"), 0, &["[1/3]", "[3/3]", "is retired"]);
    assert_eq!(cluster.nodes[0].ask("/cluster/nodes").as_array().map(Vec::len), Some(1));
    assert_eq!(files(&kept.join("big")).len(), 3);
    for file in files(&retired.join("door")) {
        assert!(kept.join("door").join(file.file_name().unwrap()).exists(), "{file:?}");
    }
    assert_says(retire(&cluster, "b"), 1, &["no node is called b"]);
}

#[test]
fn hopeless_retirement_drains_nothing() {
    let _limit = Deadline::seconds(120);
    let mut cluster = Cluster::form_with_real_timers(&["a", "b", "c"]);
    cluster.nodes[2].terminate();
    cluster.wait("the loss", |cluster| cluster.sees(0, 2, "down"));
    cluster.wait("the refusal", |cluster| retire(cluster, "c").1.contains("weft cluster remove c"));
    assert_says(retire(&cluster, "b"), 1, &["without b there is no quorum"]);
    assert_eq!(cluster.nodes[1].ask("/cluster/nodes/b/drain")["draining"], false);
}
