kind: Experiment
metadata:
  name: same-stream-standby
  description: The owner of a stream is killed, and its standby has the same frames.
  labels: {rule: standby}
runs: 50
workload:
  streams:
    - {path: cam, standbyOn: {}, sharedEncoder: true, gop: 2s}
method:
  - {action: node-kill, selector: {role: owner-of(cam)}, at: 500ms..2500ms, duration: 4s}
verdict:
  expect: pass
  probes:
    - {probe: frames-lost, protocol: rtsp, tolerance: 0}
    - {probe: frames-repeated, protocol: rtsp, tolerance: 0}
    - {probe: timeline-shift, protocol: rtsp, tolerance: [0, 1]}
    - {probe: gap-max, tolerance: [0, 1000]}
    - {probe: disconnects, tolerance: 0}
    - {probe: owner-changes, tolerance: [1, 3]}
    - {probe: recovery-time, tolerance: [0, 10000]}
