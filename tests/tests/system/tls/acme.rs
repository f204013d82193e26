//! Nodes obtain, store, share and renew certificates. Each test has a private network, so it cannot reach a real CA.

use std::fs;
use std::net::TcpListener;
use std::process::Command;

use serde_json::Value;
use weft_tests::cluster::{Cluster, Node, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::process::Process;
use weft_tests::server::launch;
use weft_tests::{http, namespace, tools, wait};

use super::pebble::Pebble;
use super::{expect, weft};

const RECEIVED: &str = "ACME certificate received";
const FAILED: &str = "cannot obtain the ACME certificate";
const POSTPONED: &str = "the next ACME order is postponed";

const NEW_ACCOUNT: &str = "/sign-me-up";
const NEW_ORDER: &str = "/order-plz";

fn wait_logged(node: &mut Process, words: &str, times: usize) {
    node.wait_output(words, 90, |log| log.matches(words).count() >= times);
}

#[test]
fn failure_is_explained_and_certificate_persists() {
    namespace::alone(|| {
        let _limit = Deadline::seconds(240);
        let (pebble, folder) = (Pebble::start(86_400), tempfile::tempdir().unwrap());
        let keys = pebble.keys("1.test") + "apiEncryption: yes\nrtspEncryption: strict\n";
        let mut node = launch(folder.path(), &format!("{keys}acmeAddress: ':81'"));
        wait_logged(&mut node, "port 80 of that name must lead to `acmeAddress`", 1);
        expect(&mut weft("health"), 0, "up");

        fs::write(folder.path().join("weft.yml"), &keys).unwrap();
        wait_logged(&mut node, RECEIVED, 1);
        let first = pebble.served_at("127.0.0.1:9997");
        assert_eq!(pebble.served_at("127.0.0.1:8322"), first);
        expect(weft("config check").current_dir(folder.path()), 0, "valid");
        assert_eq!(http::get(([127, 0, 0, 1], 80).into(), "/.well-known/acme-challenge/x").unwrap().status, 404);

        drop(node);
        let mut node = launch(folder.path(), &keys.replace("ops@", "night-shift@"));
        wait_logged(&mut node, "API listening", 1);
        assert_eq!((pebble.served_at("127.0.0.1:9997"), pebble.issued()), (first, 1));
        wait_logged(&mut node, "contact address updated", 1);
        wait::until("the account update at the CA", 20, || (pebble.requests("/my-account/") == 1).then_some(()));
        assert_eq!(pebble.requests(NEW_ACCOUNT), 1);
    });
}

#[test]
fn restarts_do_not_exceed_four_failed_orders() {
    namespace::alone(|| {
        let _limit = Deadline::seconds(240);
        let (pebble, folder) = (Pebble::start(86_400), tempfile::tempdir().unwrap());
        let keys = pebble.keys("1.test") + "apiEncryption: yes\nacmeAddress: ':81'";
        for expected in [FAILED, FAILED, FAILED, FAILED, POSTPONED] {
            wait_logged(&mut launch(folder.path(), &keys), expected, 1);
        }
        assert_eq!(pebble.requests(NEW_ORDER), 4);
    });
}

/// After one node's failure, the next order uses the same account, and then all pause.
#[test]
fn nodes_share_account_and_failures() {
    namespace::alone(|| {
        let _limit = Deadline::seconds(240);
        let pebble = Pebble::start(86_400);
        let cluster = Cluster::with(&[1, 2, 3].map(|n| {
            let more = format!("acmeAddress: 127.0.0.{n}:81\nrtmpEncryption: optional\nrtmpsAddress: 127.0.0.{n}:1936");
            Setup::new(&format!("n{n}")).with(&pebble.keys("1.test")).with(&more)
        }));
        cluster.wait("two failures", |cluster| {
            cluster.nodes.iter().map(|node| node.log().matches(FAILED).count()).sum::<usize>() == 2
        });
        let stored = |node: &Node, name: &str| -> Option<Value> {
            serde_json::from_slice(&fs::read(node.data().join(name)).ok()?).ok()
        };
        cluster.wait("every node to store both failures", |cluster| {
            let failures = |node| Some(stored(node, "acme-failures.json")?["failures"].as_array()?.len());
            cluster.nodes.iter().all(|node| failures(node) == Some(2))
        });
        let accounts: Vec<_> = cluster.nodes.iter().map(|node| stored(node, "acme-account.json").unwrap()).collect();
        assert!(accounts.iter().all(|account| *account == accounts[0]));
        assert_eq!((pebble.requests(NEW_ACCOUNT), pebble.requests(NEW_ORDER)), (1, 2));
    });
}

#[test]
fn tls_alpn_on_port_443_and_renewal() {
    namespace::alone(|| {
        let _limit = Deadline::seconds(240);
        let (pebble, folder) = (Pebble::start(7), tempfile::tempdir().unwrap());
        let keys = pebble.keys("1.test") + "acmeChallenge: tls-alpn-01\nhlsEncryption: yes\nhlsAddress: ':443'";
        let mut node = launch(folder.path(), &keys);
        wait_logged(&mut node, RECEIVED, 1);
        let first = pebble.served_at("127.0.0.1:443");
        // The log may lag one certificate behind the one being served.
        let next = pebble.issued() + 1;
        wait_logged(&mut node, RECEIVED, next);
        assert_ne!(pebble.served_at("127.0.0.1:443"), first);
    });
}

/// Each name resolves to a different node, so the ordering node needs the other two to answer challenges.
fn check_shared_certificate(challenge: &str, port: u16) {
    let _limit = Deadline::seconds(240);
    let pebble = Pebble::start(86_400);
    let cluster = Cluster::with(&[1, 2, 3].map(|n| {
        Setup::new(&format!("n{n}")).with(&pebble.keys("1.test, 2.test, 3.test")).with(&format!(
            "acmeChallenge: {challenge}\nacmeAddress: 127.0.0.{n}:{port}\n\
             rtmpEncryption: optional\nrtmpsAddress: 127.0.0.{n}:1936"
        ))
    }));
    wait::until("certificates", 120, || cluster.nodes.iter().all(|node| node.log().contains(RECEIVED)).then_some(()));
    let [a, b, c] = [1, 2, 3].map(|n| pebble.served_at(&format!("127.0.0.{n}:1936")));
    assert!(a == b && b == c && pebble.issued() == 1);

    for node in &cluster.nodes {
        let file = node.data().join("acme-certificate.json");
        expect(Command::new("stat").args(["-c", "%a"]).arg(&file), 0, "600");
        let stored: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
        let key = stored["key"].as_str().unwrap().lines().nth(2).unwrap();
        let holders = tools::run(Command::new("grep").args(["-rlF", "-e", key]).arg(node.data()));
        assert_eq!(holders.trim(), file.to_str().unwrap());
        let backup = wait::until("a backup", 30, || {
            Some(node.send_as_owner("GET", "/cluster/backup", &Value::Null)).filter(|answer| answer.status == 200)
        });
        assert!(!backup.body.contains(key) && !node.log().contains(key));
    }
}

#[test]
fn nodes_share_one_certificate_by_http_01() {
    namespace::alone(|| check_shared_certificate("http-01", 80));
}

#[test]
fn nodes_share_one_certificate_by_tls_alpn_01() {
    namespace::alone(|| check_shared_certificate("tls-alpn-01", 443));
}

#[test]
fn config_check_reports_unbindable_port() {
    namespace::alone(|| {
        let check = "config check --set acme=yes --set acmeDomains=1.test --set apiEncryption=yes";
        expect(&mut weft(check), 0, "valid");
        let mut unprivileged = Command::new("setpriv");
        unprivileged.args(["--bounding-set=-net_bind_service", "--inh-caps=-net_bind_service"]);
        expect(unprivileged.arg(tools::weft()).args(check.split(' ')), 2, "CAP_NET_BIND_SERVICE");
        let _web_server = TcpListener::bind("0.0.0.0:80").unwrap();
        expect(&mut weft(check), 2, &format!("pid {}", std::process::id()));
    });
}

#[test]
fn ephemeral_node_warns_of_repeated_orders() {
    namespace::alone(|| {
        let _limit = Deadline::seconds(120);
        let folder = tempfile::tempdir().unwrap();
        let keys = "acme: yes\nacmeDomains: [1.test]\nacmeDirectory: https://127.0.0.1:1\nhlsEncryption: yes";
        fs::write(folder.path().join("weft.yml"), keys).unwrap();
        let mut command = weft("--ephemeral weft.yml");
        command.current_dir(folder.path());
        let mut node = Process::start("the server", command);
        wait_logged(&mut node, FAILED, 1);
        assert!(node.log().contains("orders a new ACME certificate at each start"), "{}", node.log());
    });
}
