kind: Experiment
metadata:
  name: publisher-stall
  description: The publisher stays connected and sends nothing. Its standby takes over, and keeps the stream.
  labels: {rule: standby}
workload:
  streams:
    - {path: cam, publish: rtmp, standbyOn: {}}
method:
  - {action: publisher-stall, at: 500ms..1500ms, duration: 2s}
verdict:
  expect: pass
  probes:
    - {probe: gap-max, protocol: rtsp, tolerance: [0, 5000], aim: 700}
    - {probe: gap-max, tolerance: [0, 5000]}
    - {probe: disconnects, tolerance: 0}
    - {probe: owner-changes, tolerance: 1}
    - {probe: recovery-time, tolerance: [0, 5000]}
