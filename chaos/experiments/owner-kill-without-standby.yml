kind: Experiment
metadata:
  name: owner-kill-without-standby
  description: The owner is killed. The publisher reconnects to another node while readers are held.
  labels: {rule: dead-node}
workload:
  streams:
    - {path: cam, publish: rtmp}
method:
  - {action: node-kill, selector: {role: owner-of(cam)}, at: 500ms..1500ms, duration: 1s}
verdict:
  expect: pass
  probes:
    - {probe: gap-max, tolerance: [0, 5000]}
    - {probe: disconnects, tolerance: 0}
    - {probe: owner-changes, tolerance: [1, 3]}
    - {probe: recovery-time, tolerance: [0, 10000]}
