kind: Experiment
metadata:
  name: recorder-kill
  description: The owner of a recorded stream is killed and loses its recordings. The second copy has every frame.
  labels: {rule: recording}
workload:
  streams:
    - {path: cam, read: [rtsp], config: {record: true, recordCopies: 2}}
steadyState:
  probes:
    - {probe: metric, metric: weft_record_open_segments, tolerance: 2}
method:
  - {action: recording-loss, selector: {role: owner-of(cam)}, at: 1s..2s, duration: 2s}
verdict:
  expect: pass
  probes:
    - {probe: recorded-frames-lost, tolerance: 0}
    - {probe: recorded-frames-duplicated, tolerance: 0}
    - {probe: recorded-frames-corrupt, tolerance: 0}
    - {probe: recorded-clips, tolerance: 1}
    - {probe: recorded-gap-max, tolerance: [0, 3000], aim: 1000}
    - {probe: disconnects, tolerance: 0}
    - {probe: owner-changes, tolerance: [1, 3]}
    - {probe: gap-max, tolerance: [0, 5000]}
    - {probe: recovery-time, tolerance: [0, 10000]}
