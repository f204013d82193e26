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
  # In the verdict, a failure of these probes would count as expected.
  - action: check
    duration: 5s
    probes:
      - {probe: readers-stalled, readers: all, tolerance: 0}
      - {probe: recovery-time, tolerance: [0, 5000]}
verdict:
  expect: fail
  probes:
    - {probe: disconnects, tolerance: 0}
