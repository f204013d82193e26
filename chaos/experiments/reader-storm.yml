kind: Experiment
metadata:
  name: reader-storm
  description: 200 readers join within a second on a node that already has the stream.
cluster:
  # Otherwise a node that other runs slow down would be full.
  config: {capacityReaders: 1000}
workload:
  streams:
    - {path: cam, bitrate: 200k, audio: false}
method:
  - {action: reader-storm, count: 200, at: 500ms, duration: 4s}
verdict:
  expect: pass
  probes:
    - {probe: first-frame-p99, readers: added, tolerance: [0, 3000], aim: 50}
    - {probe: behind-live, readers: added, tolerance: [0, 3000], aim: 300}
    - {probe: disconnects, tolerance: 0}
    - {probe: frames-lost, tolerance: 0}
    - {probe: gap-max, tolerance: [0, 2000]}
    - {probe: gap-max, readers: added, tolerance: [0, 2000]}
    - {probe: recovery-time, tolerance: [0, 5000]}
