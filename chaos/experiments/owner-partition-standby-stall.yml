kind: Experiment
metadata:
  name: owner-partition-standby-stall
  description: >-
    A standby replaces the partitioned owner, and stalls just before the owner returns. The owner's log is not the one
    that readers have, so it resumes at a keyframe.
  labels: {rule: fencing}
workload:
  streams:
    - {path: cam, publishOn: {nodes: [a]}, standbyOn: {nodes: [b]}}
method:
  - {action: partition, direction: to, selector: {nodes: [a]}, at: 500ms, duration: 2800ms}
  - {action: publisher-stall, at: 2s..3s, duration: 4s}
  - {action: wait, duration: 2s}
verdict:
  expect: pass
  probes:
    - {probe: owner-changes, tolerance: [2, 4]}
    - {probe: recovery-time, tolerance: [0, 10000]}
