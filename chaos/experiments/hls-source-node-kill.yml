kind: Experiment
metadata:
  name: hls-source-node-kill
  description: The node that pulls an HLS source is killed. Another node takes over.
  labels: {rule: dead-node}
workload:
  streams:
    - {path: origin, read: []}
    - {path: tv, copyOf: origin}
method:
  - {action: node-kill, selector: {role: owner-of(tv)}, at: 500ms..1500ms, duration: 1500ms}
verdict:
  expect: pass
  probes:
    - {probe: gap-max, protocol: rtsp, tolerance: [0, 6000], aim: 2000}
    - {probe: gap-max, tolerance: [0, 6000]}
    - {probe: disconnects, tolerance: 0}
    - {probe: recovery-time, tolerance: [0, 10000]}
