kind: Experiment
metadata:
  name: publisher-flap
  description: The publisher reconnects ten times. The path keeps its owner, and readers stay connected.
  labels: {rule: node-owns}
workload:
  streams:
    - {path: cam, publish: rtsp-udp}
method:
  - {action: publisher-flap, count: 10, at: 500ms..1500ms, duration: 3s}
verdict:
  expect: pass
  probes:
    - {probe: gap-max, tolerance: [0, 5000]}
    - {probe: disconnects, tolerance: 0}
    - {probe: owner-changes, tolerance: 0}
    - {probe: recovery-time, tolerance: [0, 5000]}
