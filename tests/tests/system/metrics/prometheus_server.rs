//! A real Prometheus scrapes three nodes using `deploy/prometheus`, and `promtool` checks the page and the rules.

use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use weft_tests::cluster::{Cluster, Setup};
use weft_tests::deadline::Deadline;
use weft_tests::process::Process;
use weft_tests::rust_files::root;
use weft_tests::{http, rtmp, tools, wait};

use super::{free_address, is_own, scrape, wait_positive};

fn read(file: &str) -> String {
    fs::read_to_string(root().join(file)).unwrap()
}

fn start_prometheus(folder: &Path, targets: [SocketAddr; 3]) -> (Process, SocketAddr) {
    let mut configuration = read("deploy/prometheus/prometheus.yml").replace("15s", "1s");
    for (name, address) in ["node1:9998", "node2:9998", "node3:9998"].into_iter().zip(targets) {
        assert!(configuration.contains(name));
        configuration = configuration.replace(name, &address.to_string());
    }
    fs::write(folder.join("prometheus.yml"), configuration).unwrap();
    fs::write(folder.join("alerts.yml"), read("deploy/prometheus/alerts.yml")).unwrap();
    fs::write(folder.join("weft.password"), "secret\n").unwrap();
    let (mut command, (address, _)) = (Command::new("prometheus"), free_address());
    command.args(["--config.file=prometheus.yml", "--storage.tsdb.path=data"]).current_dir(folder);
    command.arg(format!("--web.listen-address={address}"));
    (Process::start("Prometheus", command), address)
}

fn wait_true(prometheus: SocketAddr, expression: &str) {
    let query: String = url::form_urlencoded::byte_serialize(expression.as_bytes()).collect();
    wait::until(expression, 60, || {
        let answer = http::get(prometheus, &format!("/api/v1/query?query={query}")).ok()?;
        (answer.status == 200 && answer.json()["data"]["result"][0].is_object()).then_some(())
    });
}

fn assert_well_formed(page: &str, folder: &Path) {
    fs::write(folder.join("page"), page).unwrap();
    let output = Command::new("promtool")
        .args(["check", "metrics"])
        .stdin(File::open(folder.join("page")).unwrap())
        .output()
        .unwrap();
    for line in String::from_utf8_lossy(&output.stderr).lines() {
        let is_style = ["\"_total\" suffix", "camelCase", "abbreviated units"].iter().any(|style| line.contains(style));
        assert!(is_style && !is_own(line), "{line}");
    }
}

/// Asserts that the rules and the manual mention only existing series, and that all Weft series are documented.
fn assert_documented(page: &str) {
    let manual = read("docs/reference/metrics.md");
    for name in page.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split(' ').next()) {
        assert!(!is_own(name) || manual.contains(name), "docs/reference/metrics.md lacks {name}");
    }
    let texts = manual + &read("deploy/prometheus/alerts.yml");
    for name in texts.split(|c: char| !c.is_alphanumeric() && c != '_').filter(|word| is_own(word)) {
        assert!(page.contains(name), "there is no series {name}");
    }
}

#[test]
fn relays_false_alarm_and_dead_node() {
    let _limit = Deadline::seconds(240);
    let (folder, metrics) = (tempfile::tempdir().unwrap(), [(); 3].map(|()| free_address()));
    let setup = |at: usize| Setup::new(["a", "b", "c"][at]).with(&metrics[at].1).with_path("cam", "");
    let (_process, prometheus) = start_prometheus(folder.path(), [0, 1, 2].map(|at| metrics[at].0));
    let mut cluster = Cluster::with_real_timers(&[0, 1, 2].map(setup));
    let _publisher = cluster.publish_numbered(0, "cam", 1);
    cluster.wait_owner("cam", Some("a"));
    let mut reader = rtmp::Connection::open(cluster.nodes[1].rtmp_address(), "cam", false, None).unwrap();
    reader.wait_accepted().unwrap();
    for expression in [
        "sum(up) == 3",
        "sum(weft_raft_is_leader) == 1",
        "sum(weft_cluster_quorum) == 3",
        "count(weft_mesh_rtt_seconds > 0) == 6",
        "sum(paths_readers{readerType='rtmpConn'}) == 1",
        "absent(paths{state='notReady'})",
        "sum(paths unless on (instance, name) weft_path_relayed) == 1",
        "sum(weft_relays) == 2",
        "weft_relay_sent_bytes_total > 0 and weft_relay_latency_seconds_count > 0",
        "histogram_quantile(0.5, weft_frame_latency_seconds_bucket) < 5 and weft_reader_queue_frames_sum > 0",
        "weft_raft_commit_duration_seconds_sum > 0 and weft_auth_duration_seconds_sum > 0",
        "process_cpu_seconds_total > 0 and process_resident_memory_bytes > 1e6 and process_open_fds > 5",
    ] {
        wait_true(prometheus, expression);
    }
    let page = scrape(metrics[1].0, "");
    assert_well_formed(&page, folder.path());
    assert_documented(&page);

    cluster.nodes[2].freeze();
    cluster.wait("c to be down", |cluster| cluster.sees(0, 2, "down"));
    cluster.nodes[2].thaw();
    wait_positive(metrics[2].0, "weft_false_alarms_total{stage=\"declared_down\"}");
    cluster.nodes[2].kill();
    wait_true(prometheus, "ALERTS{alertname='WeftNodeDown'}");

    // Without a quorum, b is never declared down.
    cluster.nodes[1].kill();
    for expression in [
        "sum(up) == 1",
        "sum(weft_cluster_nodes{state='up'}) == 1 and sum(weft_cluster_nodes{state=~'suspect|down'}) == 2",
        "sum(weft_raft_is_leader + weft_raft_has_leader) == 0",
        "ALERTS{alertname='WeftNoQuorum'} unless on () ALERTS{alertname='WeftLinkDown'}",
    ] {
        wait_true(prometheus, expression);
    }
    cluster.nodes[0].kill();
    wait_true(prometheus, "ALERTS{alertname='WeftClusterDown', severity='critical'}");
}

#[test]
fn promtool_accepts_the_rules() {
    tools::run(Command::new("promtool").args(["check", "rules"]).arg(root().join("deploy/prometheus/alerts.yml")));
}
