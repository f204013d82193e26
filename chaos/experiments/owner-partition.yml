kind: Experiment
metadata:
  name: owner-partition
  description: >-
    The owner is partitioned and keeps serving its own readers. Once the network heals, it yields to the higher epoch.
  labels: {rule: fencing, suite: short}
workload:
  streams:
    - {path: cam, publishOn: {role: raft-follower}, standbyOn: {}}
method:
  - {action: partition, direction: both, selector: {role: owner-of(cam)}, at: 500ms..1500ms, duration: 2s}
  - {action: wait, duration: 4s}
verdict:
  expect: pass
  probes:
    - {probe: gap-max, protocol: rtsp, tolerance: [0, 5000], aim: 1200}
    - {probe: gap-max, tolerance: [0, 5000]}
    - {probe: disconnects, tolerance: 0}
    - {probe: owner-changes, tolerance: [1, 3]}
    - {probe: heal-time, tolerance: [0, 10000], aim: 3000}
    - {probe: recovery-time, tolerance: [0, 5000]}
