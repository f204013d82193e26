use std::time::Duration;

use super::*;

const CHAOS_MESH: &str = "
apiVersion: chaos-mesh.org/v1alpha1
kind: NetworkChaos
metadata: {name: slow, namespace: video, annotations: {a: b}}
spec:
  action: netem
  mode: fixed
  value: '2'
  selector: {namespaces: [video], labelSelectors: {app: weft}}
  delay: {latency: '10ms', correlation: '100', jitter: '0ms', reorder: {reorder: '25', correlation: '50', gap: 5}}
  rate: {rate: 1mbps}
---
apiVersion: chaos-mesh.org/v1alpha1
kind: PodChaos
metadata: {name: kill}
spec: {action: pod-kill, mode: one, gracePeriod: 5, duration: 1m30s, selector: {pods: {video: [weft-0]}}}
";

#[test]
fn parses_chaos_mesh_documents() {
    let experiments = parse(CHAOS_MESH).unwrap();
    let [slow, kill] = [0, 1].map(|index| &experiments[index].method[0]);
    assert_eq!((slow.value, slow.bandwidth.unwrap().rate), (Some(2), Bitrate(8_000_000)));
    assert_eq!(slow.delay.unwrap().reorder.unwrap().percent.0, 0.25);
    assert_eq!((kill.action, kill.duration.unwrap().0), (Action::NodeRestart, Duration::from_secs(90)));
}

#[test]
fn errors_describe_the_mistake() {
    for (step, expected) in [
        ("action: node-kil", "node-kill"),
        ("action: node-kill, selecter: {}", "line 2"),
        ("action: node-kill, selector: {role: boss}", "not a role"),
        ("action: node-kill, duration: 5", "not a time"),
        ("action: node-kill, duration: 9999999h", "not a time"),
        ("action: node-kill, at: 2s..1s", "ends before"),
        ("action: node-kill, mode: fixed", "needs a `value`"),
        ("action: node-kill, every: 1s", "must be used together"),
        ("action: node-kill, loss: {loss: 1}", "takes no `loss`"),
        ("action: node-pause", "needs a `duration`"),
        ("action: loss, duration: 1s", "needs `loss`"),
        ("action: loss, duration: 1s, loss: {loss: 101}", "not a percentage"),
        ("action: partition, duration: 2h", "less than an hour"),
        ("action: link-cut, duration: 1s", "needs `target`"),
        ("action: uplink-cut, duration: 1s, target: {}", "takes no `target`"),
        ("action: line-limit, duration: 1s", "needs `bandwidth`"),
        ("action: check, probes: [{probe: recording-gap, tolerance: 0}]", "record: true"),
        ("action: check, probes: [{probe: recorded-clips, tolerance: 1}]", "record: true"),
        ("action: disk-fill, duration: 1s}, {action: node-kill", "cannot be combined"),
        ("action: publisher-move, path: other", "no stream"),
        ("action: check, probes: [{probe: claim-gap, tolerance: 0}]", "workload.claims"),
        ("action: check, probes: [{probe: recovery-time, tolerance: 0}]", "a step with a fault"),
        ("action: check, probes: [{probe: gap-max, tolerance: low}]", "[least, most]"),
    ] {
        let error = parse(&format!("metadata: {{name: x}}\nmethod: [{{{step}}}]")).unwrap_err();
        assert!(error.contains(expected), "{step}: {error}");
    }
    assert!(parse("kind: IOChaos\nspec: {volumePath: /}").unwrap_err().contains("not supported"));
    assert!(parse("metadata: {name: ../x}\nmethod: [{action: reset}]").unwrap_err().contains("metadata.name"));
    assert!(parse("").unwrap_err().contains("no experiment"));
}

#[test]
fn sites_are_checked() {
    for (part, expected) in [
        ("cluster: {sites: {shop: {}}}", "needs `nodes`"),
        ("cluster: {sites: {shop: {nodes: [a]}}}", "other than `a`"),
        ("cluster: {sites: {shop: {nodes: [d]}}}", "one of the cluster's nodes"),
        ("cluster: {sites: {shop: {nodes: [c]}, ship: {nodes: [c]}}}", "one site only"),
        ("cluster: {edges: [a]}", "other than `a`"),
        ("cluster: {edges: [b], sites: {shop: {nodes: [c]}}}", "a site's `edge`"),
        ("workload: {streams: [{pulled: true, site: shop}]}", "cluster.sites"),
    ] {
        let error = parse(&format!("metadata: {{name: x}}\nmethod: [{{action: reset}}]\n{part}")).unwrap_err();
        assert!(error.contains(expected), "{part}: {error}");
    }
}
