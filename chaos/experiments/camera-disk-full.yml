kind: Experiment
metadata:
  name: camera-disk-full
  description: The disk of the node that records a camera fills up, and stays full. The camera moves to another node.
  labels: {rule: half-working}
cluster:
  config: {pathDefaults: {recordPath: data/recordings/%path/%s%f}}
workload:
  streams:
    - {path: cam, pulled: true, read: [rtsp], config: {record: true}}
method:
  - {action: disk-fill, selector: {role: owner-of(cam)}, at: 1s..2s, duration: 16s}
verdict:
  expect: pass
  probes:
    - {probe: recording-gap, tolerance: [0, 9000], aim: 5000}
    - {probe: gap-max, tolerance: [0, 2000]}
    - {probe: disconnects, tolerance: 0}
    - {probe: owner-changes, tolerance: 1}
