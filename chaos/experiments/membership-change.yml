kind: Experiment
metadata:
  name: membership-change
  description: The leader is removed from the cluster, and its machine joins as a new node.
  labels: {rule: voters}
cluster: {nodes: 4}
workload:
  streams:
    - {path: cam, publishOn: {role: raft-follower}}
  claims: 200ms
  changes: 200ms
method:
  - {action: membership-change, selector: {role: raft-leader}, at: 500ms..1500ms, duration: 1s}
verdict:
  expect: pass
  probes:
    - {probe: heal-time, tolerance: [0, 10000], aim: 3000}
    - {probe: disconnects, tolerance: 0}
    - {probe: frames-lost, tolerance: 0}
    - {probe: gap-max, tolerance: [0, 2000]}
    - {probe: recovery-time, tolerance: [0, 10000]}
