//! After changes to addresses, names, certificates or voters, a cluster recovers by itself or through the steps given
//! in its log and the documentation.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use weft_cluster::identity::{Authority, Leaf};
use weft_proto::time::WallClock;
use weft_tests::cluster::{Cluster, Node, Setup, Timers};
use weft_tests::deadline::Deadline;
use weft_tests::numbered::StrictReader;
use weft_tests::{tools, wait};

pub(super) const DAY_MICROS: i64 = 86_400 * 1_000_000;

/// A certificate is valid from a day before it was issued until 90 days after, and is renewed after two thirds of that.
const DUE_AFTER_MICROS: i64 = 91 * DAY_MICROS * 2 / 3 - DAY_MICROS;

/// The number of members that a node knows.
fn members(cluster: &Cluster, at: usize) -> usize {
    cluster.nodes[at].status().and_then(|status| Some(status["nodes"].as_array()?.len())).unwrap_or(0)
}

/// Adds a fourth, non-voting node.
fn with_fourth(cluster: &mut Cluster) -> usize {
    let token = cluster.nodes[0].token(60);
    let fourth = cluster.add(&Setup::new("d"));
    cluster.nodes[fourth].start_with(&["--join", &token]);
    cluster.wait_formed();
    fourth
}

/// Issues a node certificate from the cluster's CA, backdated by `age_micros`.
fn certificate_aged(cluster: &Cluster, at: usize, age_micros: i64) -> Leaf {
    let authority = fs::read(cluster.nodes[0].data().join("ca.key")).expect("a voter has the authority's key");
    let authority = Authority::from_key_pem(&authority).expect("a key");
    let read = |file| fs::read(cluster.nodes[at].data().join(file)).expect("the node's identity files");
    let node = Leaf::from_pem(&read("node.pem"), &read("node.key")).expect("a certificate").node();
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("a clock");
    let now = i64::try_from(now.as_micros()).expect("a timestamp that fits in i64");
    authority.issue(node, WallClock::from_unix_micros(now - age_micros)).expect("a certificate")
}

/// Kills a node and replaces its certificate with one of the given age.
pub(super) fn age_certificate(cluster: &mut Cluster, at: usize, age_micros: i64) {
    cluster.nodes[at].kill();
    let (old, folder) = (certificate_aged(cluster, at, age_micros), cluster.nodes[at].data());
    fs::remove_file(folder.join("node.pair")).expect("remove the newest certificate");
    fs::write(folder.join("node.pem"), old.certificate_pem()).expect("write a certificate");
    fs::write(folder.join("node.key"), old.key_pem()).expect("write a key");
}

/// Returns the warnings and errors logged since the node started looking for peers.
fn alarms(node: &Node) -> Vec<String> {
    let log = node.log();
    let since = log.lines().skip_while(|line| !line.contains("looking for bootstrap peers"));
    let is_alarm = |line: &&str| [" WAR ", " ERR ", "another cluster"].iter().any(|word| line.contains(word));
    since.filter(is_alarm).map(str::to_owned).collect()
}

#[test]
fn cluster_reforms_after_all_addresses_change() {
    let _limit = Deadline::seconds(120);
    // The advertised address does not resolve, like a container's private hostname. The nodes must still connect.
    let nobody = |name: &str| Setup::new(name).in_cluster("advertise: 'nobody.invalid:8700'");
    let mut cluster = Cluster::with_real_timers(&[nobody("a"), nobody("b"), nobody("c")]);
    cluster.move_all();
    cluster.wait_formed();
    let publisher = cluster.publish_numbered(0, "cam", 1);
    cluster.wait_owner("cam", Some("a"));
    let mut reader = StrictReader::start(cluster.nodes[1].rtsp_address(), "cam");
    reader.read_from(1, 10).expect("the path is relayed despite the unresolvable address");
    assert!(publisher.is_connected());
}

#[test]
fn waiting_node_names_missing_peer() {
    let _limit = Deadline::seconds(60);
    let mut cluster = Cluster::begin(Timers::Real, &Setup::named(&["a", "b", "c"]));
    cluster.nodes[2].kill();
    cluster.wait("the waiting node to name the one that is missing", |cluster| {
        let [here, missing] = [0, 2].map(|at| &cluster.nodes[at]);
        let (health, ready) = (here.answer("/health"), here.answer("/ready"));
        health.is_some_and(|answer| answer.status == 200)
            && ready.is_some_and(|answer| {
                let is_named = answer.body.contains(&format!("{} does not answer", missing.peer()));
                answer.status == 503 && answer.body.contains("2 of 3 nodes found") && is_named
            })
    });
    cluster.nodes[2].start();
    cluster.wait_formed();
    assert_eq!(cluster.nodes[0].ask_ready(), 200);
}

#[test]
fn first_start_logs_no_warnings() {
    let _limit = Deadline::seconds(60);
    let cluster = Cluster::form_with_real_timers(&["a", "b", "c"]);
    let mut alarms: Vec<String> = cluster.nodes.iter().flat_map(alarms).collect();
    // On a busy machine a node may have to wait for the others.
    alarms.retain(|line| !line.contains("not in a cluster yet"));
    assert_eq!(alarms, [""; 0]);
}

#[test]
fn wrong_secret_is_reported_and_fixable() {
    let _limit = Deadline::seconds(90);
    let secret = tempfile::NamedTempFile::new().expect("make a file");
    fs::write(&secret, "another secret, of the same size").expect("write a secret");
    let file = secret.path().to_str().expect("a name");
    let other = Setup::new("c").with_variable("WEFT_CLUSTER_BOOTSTRAP_SECRETFILE", file);
    let mut cluster = Cluster::begin(Timers::Patient, &[Setup::new("a"), Setup::new("b"), other]);
    for (here, there) in [(0, 2), (2, 0)] {
        let cause = format!("{} has a different secret (`cluster.bootstrap.secretFile`)", cluster.nodes[there].peer());
        cluster.wait("the log and `/ready` to name the secret", |cluster| {
            let node = &cluster.nodes[here];
            node.log().contains(&cause) && node.answer("/ready").is_some_and(|answer| answer.body.contains(&cause))
        });
        // Many attempts have failed by now, but only a few are logged.
        let alarms = alarms(&cluster.nodes[here]);
        assert!((1..=4).contains(&alarms.len()), "{alarms:#?}");
    }
    fs::copy(cluster.secret_file(), &secret).expect("copy the secret");
    cluster.nodes[2].start();
    cluster.wait_formed();
}

#[test]
fn slow_certificate_write_does_not_block() {
    let _limit = Deadline::seconds(90);
    let mut cluster = Cluster::form_with_real_timers(&["a", "b", "c"]);
    age_certificate(&mut cluster, 2, DUE_AFTER_MICROS - 8_000_000);
    cluster.nodes[2].start();
    let _publisher = cluster.publish(2, "cam");
    let [asking, renewing] = [0, 2].map(|at| &cluster.nodes[at]);
    renewing.slow_disk(2500);
    cluster.wait("the first of its three files", |_| renewing.data().join("node.pair").exists());
    let sessions = asking.ask("/v3/rtspsessions/list");
    assert!(!renewing.log().contains("node certificate renewed"), "the response waited for the disk");
    assert_eq!(sessions["items"][0]["path"], "cam", "{sessions}");
    renewing.heal();
    cluster.wait("the renewal", |_| renewing.log().contains("node certificate renewed"));
}

#[test]
fn non_voter_recovers_and_accepts_joins() {
    let _limit = Deadline::seconds(120);
    let mut cluster = Cluster::form_with_real_timers(&["a", "b", "c"]);
    let fourth = with_fourth(&mut cluster);
    cluster.nodes.iter_mut().for_each(|node| {
        node.kill();
    });
    let mut recover = cluster.nodes[fourth].command();
    let said = tools::run(recover.args(["cluster", "recover", "--force"]));
    assert!(said.contains("is now the only member"), "{said}");
    cluster.nodes[fourth].start();
    cluster.wait("it to lead", |cluster| cluster.nodes[fourth].ready() == Some(200));
    let token = cluster.nodes[fourth].token(60);
    let fifth = cluster.add(&Setup::new("e"));
    cluster.nodes[fifth].start_with(&["--join", &token]);
    cluster.wait("e to be up", |cluster| cluster.sees(fourth, fifth, "up"));
}

#[test]
fn rejoin_with_expired_or_damaged_certificate() {
    let _limit = Deadline::seconds(120);
    let mut cluster = Cluster::form_with_real_timers(&["a", "b", "c"]);
    let fourth = with_fourth(&mut cluster);
    // It was off for 200 days.
    age_certificate(&mut cluster, fourth, 200 * DAY_MICROS);
    cluster.nodes[fourth].start();
    cluster.wait_formed();
    assert!(cluster.nodes[fourth].log().contains("node's certificate has expired"));

    // Simulate a crash between writing the key and the certificate, which the first release allowed: they do not match.
    cluster.nodes[fourth].kill();
    let (lost, folder) = (certificate_aged(&cluster, fourth, 0), cluster.nodes[fourth].data());
    fs::remove_file(folder.join("node.pair")).expect("remove the newest certificate");
    fs::write(folder.join("node.key"), lost.key_pem()).expect("write a key");
    cluster.nodes[fourth].start();
    let said = wait::until("the node to exit with advice", 20, || cluster.nodes[fourth].ended());
    assert!(said.contains("start it once with `weft --join TOKEN`"), "{said}");
    let token = cluster.nodes[1].token(60);
    cluster.nodes[fourth].start_with(&["--join", &token]);
    cluster.wait_formed();
    assert_eq!(members(&cluster, 0), 4, "it is the same member");
}

#[test]
fn rolling_replacement_keeps_quorum() {
    let _limit = Deadline::seconds(120);
    let mut cluster = Cluster::form_with_real_timers(&["a", "b", "c"]);
    for at in [1, 2] {
        cluster.nodes[at].kill();
        cluster.nodes[at].wipe();
        cluster.nodes[at].start();
        // The new node has the dead one's label and address, and replaces it as a voter before reporting ready.
        cluster.wait("the new node to be ready", |cluster| cluster.nodes[at].ready() == Some(200));
    }
    assert_eq!(members(&cluster, 0), 3);
    cluster.nodes[0].kill();
    let _publisher = cluster.publish(1, "cam");
    cluster.wait_owner("cam", Some("b"));
}

#[test]
fn rekey_does_not_interrupt_streams() {
    let _limit = Deadline::seconds(120);
    let mut cluster = Cluster::form_with_real_timers(&["a", "b", "c"]);
    let fourth = with_fourth(&mut cluster);
    let before = cluster.nodes[0].token(60);
    let publisher = cluster.publish_numbered(0, "cam", 1);
    cluster.wait_owner("cam", Some("a"));
    let mut reader = StrictReader::start(cluster.nodes[1].rtsp_address(), "cam");
    reader.read_from(1, 10).expect("the path is read");
    let keys = |cluster: &Cluster| -> BTreeSet<Vec<u8>> {
        cluster.nodes.iter().map(|node| fs::read(node.data().join("ca.pem")).expect("the authority")).collect()
    };
    let old = keys(&cluster);
    let api = format!("http://{}", cluster.nodes[2].api_address());
    let said = tools::run(Command::new(tools::weft()).args(["cluster", "rekey", "--api", &api]));
    assert!(said.contains("4 nodes have new keys"), "{said}");
    reader.read_for(Duration::from_secs(2)).expect("nothing is lost meanwhile");
    assert!(publisher.is_connected());
    let new = keys(&cluster);
    assert!(new.len() == 1 && new.is_disjoint(&old), "all have the same new authority");

    // Voters and non-voters restart with their stored keys. A new token admits a node; the old token does not.
    for at in [2, fourth] {
        cluster.nodes[at].kill();
        cluster.nodes[at].start();
    }
    cluster.wait_formed();
    let fifth = cluster.add(&Setup::new("e"));
    cluster.nodes[fifth].start_with(&["--join", &before]);
    let said = wait::until("the old token to be refused", 20, || cluster.nodes[fifth].ended());
    assert!(said.contains("cannot join the cluster"), "{said}");
    let token = cluster.nodes[1].token(60);
    cluster.nodes[fifth].start_with(&["--join", &token]);
    cluster.wait("e to be up", |cluster| cluster.sees(0, fifth, "up"));
}
