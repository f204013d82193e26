kind: Experiment
metadata:
  name: camera-node-kill
  description: The node that pulls a camera is killed. Another node takes over.
  labels: {rule: dead-node, suite: short}
runs: 100
workload:
  streams:
    - {path: cam, pulled: true}
method:
  - {action: node-kill, selector: {role: owner-of(cam)}, at: 500ms..1500ms, duration: 1200ms}
verdict:
  expect: pass
  probes:
    - {probe: gap-max, protocol: rtsp, tolerance: [0, 5000], aim: 2000}
    - {probe: gap-max, tolerance: [0, 5000]}
    - {probe: disconnects, tolerance: 0}
    - {probe: pull-overlap, tolerance: [0, 1000]}
    - {probe: recovery-time, tolerance: [0, 10000]}
