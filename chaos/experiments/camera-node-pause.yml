kind: Experiment
metadata:
  name: camera-node-pause
  description: The node that pulls a camera freezes. It is declared down, and another node takes over.
  labels: {rule: detection}
runs: 100
workload:
  streams:
    - {path: cam, pulled: true}
method:
  - {action: node-pause, selector: {role: owner-of(cam)}, at: 500ms..1500ms, duration: 1500ms}
verdict:
  expect: pass
  probes:
    - {probe: down-time, tolerance: [0, 5000], aim: 1200}
    - {probe: gap-max, protocol: rtsp, tolerance: [0, 5000], aim: 1200}
    - {probe: gap-max, tolerance: [0, 5000]}
    - {probe: disconnects, tolerance: 0}
    - {probe: recovery-time, tolerance: [0, 5000]}
