//! Every surface says how many more voters the cluster can lose.

use std::net::SocketAddr;

use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::problems::{wait_codes, wait_end, wait_start};
use weft_tests::{http, ports};

use crate::cluster::edges::administer;

fn wait_spare(cluster: &Cluster, spare: i64) {
    cluster.wait("the figure", |cluster| cluster.nodes[0].ask("/cluster/status")["spareVoters"] == spare);
}

#[test]
fn draining_voters_are_not_spare() {
    let _limit = Deadline::seconds(120);
    let cluster = Cluster::form(&["a", "b", "c"]);
    let api = cluster.nodes[0].api_address();
    let plan = |node: &str| cluster.nodes[0].ask(&format!("/cluster/nodes/{node}/plan?change=drain"))["plan"][0].take();
    wait_spare(&cluster, 1);
    assert!(administer(&cluster, "status").contains("the cluster can lose 1 more voter"));
    assert_eq!(plan("b")["text"], "without b, the cluster keeps its quorum, and can lose no more voters");

    administer(&cluster, "drain b");
    wait_start(api, "nodeDraining", &["can lose no more voters", "stop it, or"]);
    let second = plan("c");
    assert!(second["kind"] == "quorumLost" && second["spareVoters"] == -1, "{second}");

    administer(&cluster, "drain c");
    wait_start(api, "nodeDraining", &[r#"["b","c"]"#, "do not stop it yet"]);
    wait_start(api, "noSpareVoter", &[r#"["b","c"]"#, "only 1 of the 3 voters"]);
    administer(&cluster, "undrain c");
    wait_end(api, "noSpareVoter");

    administer(&cluster, "remove b --yes");
    wait_start(api, "noSpareVoter", &["has 2 voters", "add a third"]);
    wait_codes(api, &["noSpareVoter"]);
}

#[test]
fn voter_that_cannot_store_the_log_is_not_spare() {
    let _limit = Deadline::seconds(120);
    let metrics = SocketAddr::from(([127, 0, 0, 1], ports::tcp()));
    let scraped = Setup::new("a").with(&format!("metrics: yes\nmetricsAddress: {metrics}"));
    let cluster = Cluster::with(&[scraped, Setup::new("b"), Setup::new("c")]);
    wait_spare(&cluster, 1);
    cluster.nodes[2].fail_writes();
    // Only a write shows the fault.
    administer(&cluster, "token");
    wait_spare(&cluster, 0);
    assert!(http::get(metrics, "/metrics").unwrap().body.contains("\nweft_cluster_spare_voters 0\n"));
    cluster.nodes[2].heal();
    wait_spare(&cluster, 1);
}
