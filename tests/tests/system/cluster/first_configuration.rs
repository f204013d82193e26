//! The files that count when a cluster forms, and when a node joins.

use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::problems::{wait_end, wait_start};
use weft_tests::publisher::Refused;
use weft_tests::tools;

/// Anonymous clients may watch, and use the API on this machine. Only `ann` may publish.
pub(super) const USERS: &str = "authInternalUsers:
  - {user: any, ips: [127.0.0.1], permissions: [{action: api}]}
  - {user: any, permissions: [{action: read}, {action: playback}]}
  - {user: ann, pass: s3cret, permissions: [{action: publish}]}";

pub(super) fn refuses_strangers(cluster: &Cluster, at: usize) -> bool {
    matches!(cluster.try_publish(at, "stranger"), Err(Refused::Status(401)))
}

#[test]
fn users_and_cameras_come_from_the_files_that_have_them() {
    let _limit = Deadline::seconds(120);
    let cluster = Cluster::with(&[
        Setup::new("a").with("mode: witness").with_path("unused", ""),
        Setup::new("b"),
        Setup::new("c").with_path("door", "maxReaders: 3"),
        Setup::new("d").with(USERS).with_path("till", ""),
    ]);
    for at in 1..4 {
        assert!(refuses_strangers(&cluster, at));
        assert_eq!(cluster.nodes[at].ask("/v3/config/paths/get/door")["maxReaders"], 3);
    }
    wait_start(cluster.nodes[1].api_address(), "fileDiffers", &["`paths.till`"]);
}

#[test]
fn restricted_node_stays_closed_in_an_open_cluster() {
    let _limit = Deadline::seconds(120);
    let mut cluster = Cluster::form(&["a"]);
    let api = cluster.nodes[0].api_address();
    let token = cluster.nodes[0].token(600);
    let late = cluster.add(&Setup::new("b").with(USERS));
    for _ in 0..2 {
        cluster.nodes[late].start_with(&["--join", &token]);
        cluster.wait_formed();
        assert!(refuses_strangers(&cluster, late) && !refuses_strangers(&cluster, 0));
    }
    wait_start(api, "usersNotApplied", &["this node refuses them"]);

    let open = cluster.nodes[0].ask("/cluster/status")["configuration"]["revision"].to_string();
    let configure = |arguments: [&str; 2]| {
        let own_api = format!("http://{}", cluster.nodes[late].api_address());
        tools::run(cluster.nodes[late].command().arg("config").args(arguments).args(["--yes", "--api", &own_api]));
    };
    configure(["import", "weft.yml"]);
    wait_end(api, "usersNotApplied");
    assert!(refuses_strangers(&cluster, 0));
    // From now on, opening the cluster opens this node too.
    configure(["rollback", &open]);
    drop(cluster.publish(late, "stranger"));
}
