//! Links and saved logins are not settings.

use std::time::Duration;

use serde_json::{Value, json};
use weft_tests::cluster::{Cluster, Node, Setup, Timers};
use weft_tests::deadline::Deadline;
use weft_tests::http;

use crate::auth::link_lifetime::{first_path, send_as, share};
use crate::cluster::growing::{run_on, start_alone};
use crate::recording::support::assert_says;

const USERS: &str = "authInternalUsers:
  - {user: guard, pass: secret, permissions: [{action: read}]}
  - {user: any, ips: [127.0.0.1], permissions: [{action: api}]}";

fn setup(name: &str) -> Setup {
    Setup::new(name).with(USERS).with_path("door", "")
}

fn save_login(node: &Node) -> String {
    let answer = send_as(node.api_address(), "guard:secret", "POST", "/v3/logins/add", &json!({}));
    answer.json()["token"].as_str().unwrap_or_else(|| panic!("{}", answer.body)).to_owned()
}

#[test]
fn records_cost_no_revision_and_survive_an_echo() {
    let _limit = Deadline::seconds(120);
    let mut cluster = Cluster::with(&["a", "b", "c"].map(setup));
    let alone = cluster.add(&setup("alone"));
    start_alone(&mut cluster.nodes[alone]);
    for node in [&cluster.nodes[0], &cluster.nodes[alone]] {
        let api = node.api_address();
        let revoked = share(api, "guard:secret", "door");
        let (stale, history) = (node.ask("/v3/config/global/get"), node.ask("/cluster/config/history"));
        let revision = node.ask("/cluster/config")["revision"].take();
        let revoke = format!("/v3/links/delete/{}", stale["authLinks"][0]["id"].as_str().unwrap());
        assert_eq!(node.send("DELETE", &revoke, &Value::Null).status, 200);
        let mut tokens: Vec<_> = (0..12).map(|_| share(api, "guard:secret", "door")).collect();
        tokens.push(save_login(node));

        assert_eq!(node.send("PATCH", "/v3/config/global/patch", &stale).status, 200);
        assert!(first_path(api, &revoked).is_none() && tokens.iter().all(|token| first_path(api, token).is_some()));
        assert_eq!(node.ask("/cluster/config/history"), history);
        assert_says(run_on(node, "config diff"), 0, &["no differences"]);
        let condition = format!("If-Match: \"{revision}\"\r\n");
        let add =
            |route| http::send_with("POST", api, route, &condition, "{}", Duration::from_secs(20)).unwrap().status;
        assert_eq!(["/v3/config/paths/add/one", "/v3/config/paths/add/two"].map(add), [200, 412]);
        assert_says(run_on(node, &format!("config rollback {revision}")), 0, &["- paths.one"]);
    }
}

#[test]
fn nodes_with_only_records_form_one_cluster() {
    let _limit = Deadline::seconds(120);
    let mut cluster = Cluster::configure(Timers::Patient, &["a", "b", "c"].map(setup));
    for node in &mut cluster.nodes {
        start_alone(node);
        save_login(node);
        node.terminate();
    }
    cluster.nodes.iter_mut().for_each(Node::start);
    cluster.wait_formed();
}

#[test]
fn restore_ends_logins_lists_links_and_keeps_a_secret_ended() {
    let _limit = Deadline::seconds(150);
    let mut cluster = Cluster::with(&["a", "b"].map(setup));
    let login = save_login(&cluster.nodes[0]);
    let link = share(cluster.nodes[0].api_address(), "guard:secret", "door");
    assert_says(run_on(&cluster.nodes[cluster.leader()], "cluster rekey"), 0, &[]);
    assert_says(run_on(&cluster.nodes[0], "cluster backup ../saved"), 0, &[]);
    for node in &mut cluster.nodes {
        node.kill();
        node.wipe();
    }
    cluster.expect_restore();
    assert_says(
        run_on(&cluster.nodes[0], "cluster restore ../saved"),
        0,
        &["1 saved login", "read door", "only tokens"],
    );
    cluster.nodes[0].start();
    cluster.wait("the restored node", |cluster| cluster.nodes[0].ready() == Some(200));
    let api = cluster.nodes[0].api_address();
    assert_eq!([&login, &link].map(|token| first_path(api, token).is_some()), [false, true]);

    cluster.nodes[1].start();
    cluster.wait("the secret to be refused", |cluster| cluster.nodes[1].log().contains("has a different secret"));
    assert_eq!(cluster.nodes[0].ask("/cluster/status")["nodes"].as_array().map(Vec::len), Some(1));
}
