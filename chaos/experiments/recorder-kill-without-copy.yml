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
  # In the verdict, a failure of these probes would count as expected.
  - action: check
    duration: 10s
    probes:
      - {probe: readers-stalled, readers: all, tolerance: 0}
      - {probe: recovery-time, tolerance: [0, 10000]}
verdict:
  expect: fail
  probes:
    - {probe: recorded-frames-lost, tolerance: 0}
