kind: Experiment
metadata:
  name: disk-full
  description: The leader's disk is full. It steps down, and recovers when there is space again.
  labels: {rule: disk, suite: short}
workload:
  claims: 200ms
  changes: 200ms
method:
  - {action: disk-full, selector: {role: raft-leader}, at: 500ms..1500ms, duration: 3s}
verdict:
  expect: pass
  probes:
    - {probe: leader-changes, tolerance: [1, 5]}
    - {probe: heal-time, tolerance: [0, 10000], aim: 3000}
    - {probe: disconnects, tolerance: 0}
    - {probe: gap-max, tolerance: [0, 2000]}
    - {probe: recovery-time, tolerance: [0, 5000]}
