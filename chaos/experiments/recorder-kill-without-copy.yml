kind: Experiment
metadata:
  name: recorder-kill-without-copy
  description: >-
    Expected to fail: the only node that records a stream is killed and loses its recordings.
  labels: {rule: recording}
workload:
  streams:
    - {path: cam, read: [rtsp], config: {record: true}}
method:
  - {action: recording-loss, selector: {role: owner-of(cam)}, at: 1s..2s, duration: 2s}
verdict:
  expect: fail
  probes:
    - {probe: recorded-frames-lost, tolerance: 0}
