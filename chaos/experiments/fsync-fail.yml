kind: Experiment
metadata:
  name: fsync-fail
  description: Every fsync fails on all nodes, which are then killed. No acknowledged change is lost.
  labels: {rule: disk}
workload:
  claims: 200ms
  changes: 100ms
method:
  - {action: fsync-fail, mode: all, at: 1s, duration: 1500ms}
  - {action: node-kill, mode: all, duration: 500ms}
verdict:
  expect: pass
  probes:
    - {probe: heal-time, tolerance: [0, 10000], aim: 3000}
    - {probe: recovery-time, tolerance: [0, 10000]}
