kind: Experiment
metadata:
  name: owner-pause-standby-disk-full
  description: The owner freezes, and its standby has a full disk. The old owner's frames are rejected even if no new ones arrive.
  labels: {rule: fencing}
cluster:
  nodes: 4
  edges: [d]
workload:
  claims: 150ms
  streams:
    - {path: cam, publishOn: {nodes: [d]}, standbyOn: {nodes: [c]}, read: [rtsp]}
method:
  - {action: node-pause, selector: {nodes: [d]}, at: 2s, duration: 3700ms}
  - {action: disk-full, selector: {nodes: [c]}, at: 1s, duration: 7s}
verdict:
  expect: pass
  probes:
    - {probe: recovery-time, tolerance: [0, 5000]}
