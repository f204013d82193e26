kind: Experiment
metadata:
  name: owner-kill
  description: The owner of a stream is killed. Its standby takes over, and readers on other nodes stay connected.
  labels: {rule: standby, suite: short}
runs: 100
workload:
  streams:
    - {path: cam, publishOn: {role: raft-follower}, standbyOn: {}}
method:
  - {action: node-kill, selector: {role: owner-of(cam)}, at: 500ms..1500ms, duration: 1s}
verdict:
  expect: pass
  probes:
    - {probe: gap-max, protocol: rtsp, tolerance: [0, 5000], aim: 300}
    - {probe: gap-max, tolerance: [0, 5000]}
    - {probe: disconnects, tolerance: 0}
    - {probe: owner-changes, tolerance: [1, 3]}
    - {probe: recovery-time, tolerance: [0, 10000]}
