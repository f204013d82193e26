//! Half-hour faults end early when the tool is killed, is interrupted or aborts.

use std::net::TcpStream;

use serde_json::{Value, json};
use weft_tests::chaos::ChaosTool;
use weft_tests::cluster::{Cluster, Node};
use weft_tests::deadline::Deadline;
use weft_tests::sys::Signal;
use weft_tests::wait;

const LONG_FAULTS: &str = "method:
  - {action: node-drain, selector: {nodes: [c]}, duration: 30m}
  - {action: delay, selector: {nodes: [a]}, delay: {latency: 1ms}, at: 0s, duration: 30m}
  - {action: disk-full, selector: {nodes: [b]}, at: 1s, duration: 30m}
";

fn has_faults(node: &Node) -> bool {
    node.ask("/cluster/faults") != json!([])
}

#[test]
fn faults_reverted_in_external_cluster() {
    let _limit = Deadline::seconds(200);
    let (cluster, tool) = (Cluster::form_with_real_timers(&["a", "b", "c"]), ChaosTool::new(&[]));
    let line = cluster
        .nodes
        .iter()
        .fold("run own.yml".to_owned(), |line, node| format!("{line} --api http://{}", node.api_address()));
    let wait_clean = || {
        cluster.wait("all faults to be reverted", |cluster| {
            let has_paths = cluster.nodes[0].ask("/v3/config/paths/list").to_string().contains("weft-chaos");
            !cluster.nodes.iter().any(has_faults) && cluster.sees(0, 2, "up") && !has_paths
        });
    };
    tool.write_own(LONG_FAULTS);
    for signal in [Signal::Kill, Signal::Terminate] {
        let mut running = tool.start(&line);
        running.wait_output("the last fault", 60, |said| said.contains("disk-full on b"));
        cluster
            .wait("all faults", |cluster| cluster.nodes[..2].iter().all(has_faults) && cluster.sees(0, 2, "draining"));
        running.signal(signal);
        running.wait(60);
        wait_clean();
    }
    assert_eq!(tool.journal("own")["status"], "interrupted");

    tool.write_own(&format!("{LONG_FAULTS}abortOn: {{probes: [{{probe: nodes-unready, tolerance: 0}}]}}"));
    tool.expect(1, &line);
    assert_eq!(tool.journal("own")["status"], "aborted");
    wait_clean();
}

#[test]
fn spawned_nodes_exit_even_when_paused() {
    let _limit = Deadline::seconds(120);
    let tool = ChaosTool::new(&[]);
    tool.write_own("method: [{action: node-pause, duration: 30m}, {action: wait, at: 500ms, duration: 1ms}]");
    let mut running = tool.start("run own.yml");
    running.wait_output("the pause", 60, |said| said.contains("wait is over"));
    let mut entries = tool.file("").read_dir().expect("the tool's folder").flatten().map(|entry| entry.path());
    let folder = entries.find(|entry| entry.join("a/weft.yml").exists()).expect("the folder of its nodes");
    let configs = ["a", "b", "c"].map(|node| {
        let text = std::fs::read(folder.join(node).join("weft.yml")).expect("a configuration");
        serde_json::from_slice::<Value>(&text).expect("JSON")
    });
    // The kernel accepts connections for a process that is stopped, too.
    let exists = |config: &Value| TcpStream::connect(config["apiAddress"].as_str().expect("an address")).is_ok();
    assert!(configs.iter().all(exists));
    running.signal(Signal::Kill);
    wait::until("nodes and folder to be gone", 20, || (!configs.iter().any(exists) && !folder.exists()).then_some(()));
}
