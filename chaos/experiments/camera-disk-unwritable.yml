kind: Experiment
metadata:
  name: camera-disk-unwritable
  description: The node that records a camera can create no more recordings. The camera moves to another node.
  labels: {rule: half-working}
workload:
  streams:
    - {path: cam, pulled: true, read: [rtsp], config: {record: true, recordSegmentDuration: 2s}}
method:
  - {action: recording-block, selector: {role: owner-of(cam)}, at: 1s..2s, duration: 16s}
verdict:
  expect: pass
  probes:
    - {probe: recording-gap, tolerance: [0, 9000], aim: 5000}
    - {probe: gap-max, tolerance: [0, 2000]}
    - {probe: disconnects, tolerance: 0}
    - {probe: owner-changes, tolerance: 1}
