kind: Experiment
metadata:
  name: publisher-gone
  description: >-
    Expected to fail: a publisher without a standby is gone for longer than readers are held.
workload:
  streams:
    - {path: cam, read: [rtsp, rtmp]}
method:
  - {action: publisher-drop, at: 500ms, duration: 11s}
verdict:
  expect: fail
  probes:
    - {probe: disconnects, tolerance: 0}
