kind: Experiment
metadata:
  name: power-cut
  description: All nodes are killed at once. No acknowledged change is lost, and epochs keep increasing.
  labels: {rule: epochs, suite: short}
workload:
  claims: 200ms
  changes: 100ms
method:
  - {action: node-kill, mode: all, at: 1s..2s, duration: 500ms}
verdict:
  expect: pass
  probes:
    - {probe: heal-time, tolerance: [0, 10000], aim: 3000}
    - {probe: recovery-time, tolerance: [0, 10000]}
