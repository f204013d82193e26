kind: Experiment
metadata:
  name: publisher-drop
  description: The publisher disconnects. Its standby takes over at once.
  labels: {rule: standby}
workload:
  streams:
    - {path: cam, standbyOn: {}}
method:
  - {action: publisher-drop, at: 500ms..1500ms, duration: 1s}
verdict:
  expect: pass
  probes:
    - {probe: gap-max, protocol: rtsp, tolerance: [0, 5000], aim: 300}
    - {probe: gap-max, tolerance: [0, 5000]}
    - {probe: disconnects, tolerance: 0}
    - {probe: owner-changes, tolerance: [1, 3]}
    - {probe: recovery-time, tolerance: [0, 5000]}
