kind: Experiment
metadata:
  name: partition-full
  description: Every node is isolated. Readers stay connected and resume when the network recovers.
  labels: {rule: partition}
workload:
  claims: 200ms
method:
  - {action: partition, direction: both, mode: all, at: 500ms..1500ms, duration: 1s..5s}
verdict:
  expect: pass
  probes:
    - {probe: heal-time, tolerance: [0, 10000], aim: 3000}
    - {probe: disconnects, readers: all, protocol: rtsp, tolerance: 0}
    - {probe: recovery-time, tolerance: [0, 5000]}
