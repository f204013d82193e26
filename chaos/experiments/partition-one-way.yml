kind: Experiment
metadata:
  name: partition-one-way
  description: The owner receives packets from the other nodes, but its own packets are dropped.
  labels: {rule: partition}
workload:
  streams:
    - {path: cam, publishOn: {role: raft-follower}, standbyOn: {}}
  claims: 200ms
method:
  - {action: partition, direction: to, selector: {role: owner-of(cam)}, at: 500ms..1500ms, duration: 2s}
  - {action: wait, duration: 2s}
verdict:
  expect: pass
  probes:
    - {probe: gap-max, protocol: rtsp, tolerance: [0, 5000], aim: 1200}
    - {probe: gap-max, tolerance: [0, 5000]}
    - {probe: heal-time, tolerance: [0, 10000], aim: 3000}
    - {probe: disconnects, tolerance: 0}
    - {probe: recovery-time, tolerance: [0, 5000]}
