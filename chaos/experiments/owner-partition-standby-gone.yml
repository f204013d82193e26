kind: Experiment
metadata:
  name: owner-partition-standby-gone
  description: >-
    A standby replaces the partitioned owner, and then loses its publisher. The owner returns, and resumes at a keyframe.
  labels: {rule: fencing}
workload:
  streams:
    - {path: cam, publishOn: {nodes: [a]}, standbyOn: {nodes: [b]}}
method:
  - {action: partition, direction: both, selector: {nodes: [a]}, at: 500ms..1500ms, duration: 6s}
  - {action: publisher-drop, at: 4s, duration: 7s}
  - {action: wait, duration: 2s}
verdict:
  expect: pass
  probes:
    - {probe: owner-changes, tolerance: [2, 4]}
    - {probe: recovery-time, tolerance: [0, 10000]}
