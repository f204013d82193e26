kind: Experiment
metadata:
  name: partition-minority
  description: Two of five nodes are partitioned from the rest, for a short or a long time, and then rejoin.
  labels: {rule: partition}
cluster: {nodes: 5}
workload:
  claims: 500ms
method:
  - {action: partition, direction: both, mode: minority, selector: {except: {role: owner-of(cam)}}, at: 500ms..1500ms, duration: 1500ms..6s}
verdict:
  expect: pass
  probes:
    - {probe: down-time, tolerance: [0, 5000], aim: 1200}
    - {probe: heal-time, tolerance: [0, 10000], aim: 3000}
    - {probe: disconnects, tolerance: 0}
    - {probe: frames-lost, tolerance: 0}
    - {probe: gap-max, tolerance: [0, 2000]}
    - {probe: recovery-time, tolerance: [0, 5000]}
