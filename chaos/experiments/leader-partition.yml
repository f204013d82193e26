kind: Experiment
metadata:
  name: leader-partition
  description: The leader is partitioned. It stops acknowledging writes, and the others elect a new one.
  labels: {rule: one-owner}
workload:
  streams:
    - {path: cam, publishOn: {role: raft-follower}}
  claims: 100ms
  changes: 200ms
method:
  - {action: partition, direction: both, selector: {role: raft-leader}, at: 500ms..1500ms, duration: 2s}
verdict:
  expect: pass
  probes:
    - {probe: claim-gap, tolerance: [0, 5000]}
    - {probe: heal-time, tolerance: [0, 10000], aim: 3000}
    - {probe: disconnects, tolerance: 0}
    - {probe: frames-lost, tolerance: 0}
    - {probe: gap-max, tolerance: [0, 2000]}
    - {probe: recovery-time, tolerance: [0, 5000]}
