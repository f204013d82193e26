//! The short suite passes, fails when a rule is deliberately broken, and requires evidence for every fault.

use std::collections::BTreeSet;

use weft_tests::chaos::ChaosTool;
use weft_tests::deadline::Deadline;

#[test]
fn short_suite_passes_and_resumes() {
    let _limit = Deadline::seconds(300);
    let tool = ChaosTool::new(&[]);
    tool.expect(0, "suite owner-kill --runs 1");
    let first = tool.journal("owner-kill/0");
    tool.expect(0, "suite --label suite=short --runs 1");
    assert_eq!(tool.journal("owner-kill/0"), first, "it was run again");
    assert_eq!(tool.result("table.md").matches("| 1/1 |").count(), 5);

    assert!(first["status"] == "completed" && first["deviated"] == false);
    assert_eq!(first["steady_states"]["after"]["steady_state_met"], true);
    assert_eq!(first["weft"]["protocols"].as_object().map(|all| all.len()), Some(6));
    let killed = &first["run"][0]["activity"]["provider"]["arguments"]["nodes"][0];
    let owners = first["weft"]["timeline"]["roles"][1]["intervals"].as_array().expect("the owners of the stream");
    assert!(owners.windows(2).any(|pair| pair[0]["label"] == *killed && pair[1]["label"] != *killed), "{owners:?}");
}

fn assert_caught(failpoint: &'static str, experiment: &str, rule: &str) {
    let _limit = Deadline::seconds(200);
    let tool = ChaosTool::new(&[("TEST_WEFT_FAILPOINT", failpoint)]);
    tool.expect(1, &format!("suite {experiment} --runs 1"));
    assert!(tool.result("table.md").contains(rule), "{}", tool.result("table.md"));
}

#[test]
fn missing_demotion_violates_fencing() {
    assert_caught("no-demotion", "owner-partition", "fencing: frames of two owners mixed");
}

#[test]
fn missing_fsync_violates_durability() {
    assert_caught("no-fsync", "power-cut", "durability: acknowledged changes lost");
}

/// Injects each kind of fault that the short suite does not cover.
#[test]
fn every_kind_of_fault_leaves_evidence() {
    let _limit = Deadline::seconds(200);
    let tool = ChaosTool::new(&[]);
    tool.write_own(
        "cluster: {nodes: 4}
method:
  - {action: publisher-stall, duration: 500ms}
  - {action: publisher-flap, count: 2, duration: 1s}
  - {action: netem, delay: {latency: 5ms}, loss: {loss: 1, burst: 2}, bandwidth: {rate: 9M}, duration: 500ms}
  - {action: reader-storm, count: 3, duration: 2s}
  - {action: slow-reader, mode: all, duration: 3s}
  - {action: publisher-move}
  - {action: clock-step, timeOffset: -1h, duration: 1s}
  - {action: node-drain, duration: 1s}
  - {action: bridge, duration: 300ms}
  - {action: reset}
  - {action: cert-expire}
  - {action: check, duration: 20s, probes: [{probe: nodes-unready, tolerance: 0}]}
  - {action: membership-change, duration: 100ms}
verdict: {probes: [{probe: trace-nodes, tolerance: 4}, {probe: metric, metric: weft_cluster_quorum, tolerance: 4}]}",
    );
    let before = libfaketime_files();
    assert_eq!(tool.expect(0, "run own.yml").matches(" is over: ").count(), 13);
    assert_eq!(libfaketime_files().difference(&before).next(), None, "the nodes have left a file behind");
}

fn libfaketime_files() -> BTreeSet<String> {
    let names = std::fs::read_dir("/dev/shm").unwrap().map(|file| file.unwrap().file_name().display().to_string());
    names.filter(|name| name.contains("faketime")).collect()
}

#[test]
fn ineffective_fault_fails_with_escaped_name() {
    let _limit = Deadline::seconds(120);
    let tool = ChaosTool::new(&[]);
    tool.write_own(
        r#"method:
  - {name: "<script>\e[2J", action: loss, loss: {loss: 0}, duration: 300ms}
  - {action: node-kill, selector: {zones: [nowhere]}}"#,
    );
    let said = tool.expect(1, "run own.yml");
    assert!(
        said.contains("did not happen (it affected no packets)") && said.contains("matches no running node"),
        "{said}"
    );
    let page = tool.result("own.html");
    assert!(!said.contains('\u{1b}') && !page.contains("<script") && page.contains("&lt;script&gt;"));
}

#[test]
fn seeded_schedule_and_exit_codes() {
    let _limit = Deadline::seconds(60);
    let tool = ChaosTool::new(&[]);
    let [first, again, other] = [7, 7, 8].map(|seed| {
        let said = tool.expect(0, &format!("run soak --until 5m --dry-run --seed {seed}"));
        said.lines().skip(1).collect::<String>()
    });
    assert!(first == again && first != other && !tool.file("chaos-results").exists());
    tool.write_own("method: [{action: explode}]");
    assert!(tool.expect(2, "validate own.yml").contains("line 3"));
    assert!(tool.expect(3, "run owner-kill --weft ./missing").contains("--weft"));
}
