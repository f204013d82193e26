//! Experiments with nodes in network namespaces. A user namespace gives an ordinary user the privileges for them.

use std::fs::File;
use std::process::Command;

use weft_tests::chaos::ChaosTool;
use weft_tests::deadline::Deadline;
use weft_tests::{namespace, tools};

#[test]
fn streams_cross_two_nats() {
    namespace::alone(|| {
        let _limit = Deadline::seconds(120);
        let tool = ChaosTool::new(&[]);
        assert!(tool.expect(3, "run site-nat").contains("it needs --namespaces"));

        let mut unprivileged = Command::new("setpriv");
        unprivileged.args(["--bounding-set=-sys_admin", "--inh-caps=-all"]).arg(tools::chaos());
        unprivileged.args(["run", "site-nat", "--namespaces"]).current_dir(tool.file(""));
        let output = unprivileged.output().expect("run setpriv");
        let is_refused = String::from_utf8_lossy(&output.stdout).contains("--namespaces needs root");
        assert!(is_refused && output.status.code() == Some(3), "{output:?}");

        tool.expect(0, "run site-nat --namespaces");
    });
}

#[test]
fn edge_records_through_kernel_faults() {
    namespace::alone(|| {
        let _limit = Deadline::seconds(120);
        let tool = ChaosTool::new(&[]);
        // Some machines reserve TUN devices for root.
        let has_tun = File::options().read(true).write(true).open("/dev/net/tun").is_ok();
        let experiment = EDGE.replace("LATENCY", if has_tun { "20ms" } else { "0ms" });
        std::fs::write(tool.file("edge.yml"), experiment).expect("write an experiment");
        let said = tool.expect(0, "run edge.yml --namespaces");
        assert_eq!(said.matches(" is over: ").count(), 5, "{said}");
    });
}

const EDGE: &str = "metadata: {name: edge}
cluster: {nodes: 4, sites: {shop: {nodes: [d], edge: true, rate: 10mbit, latency: LATENCY}}}
workload:
  streams:
    - {path: cam, pulled: true, site: shop, read: [rtsp], bitrate: 100k, config: {sourceZone: shop, record: true}}
method:
  - {action: line-limit, selector: {nodes: [d]}, bandwidth: {rate: 2mbit}, duration: 500ms}
  - {action: link-cut, selector: {nodes: [d]}, target: {selector: {nodes: [b]}}, duration: 1500ms}
  - {action: uplink-cut, selector: {nodes: [d]}, duration: 6s}
  - {action: check, at: 3s, duration: 4s, probes: [{probe: readers-stalled, tolerance: 3}]}
  - {action: address-change, selector: {nodes: [d]}, at: 6s}
verdict:
  probes:
    - {probe: recording-gap, tolerance: [0, 40]}
    - {probe: cameras-misplaced, tolerance: 0}
    - {probe: disconnects, readers: hit, tolerance: 0}
";
