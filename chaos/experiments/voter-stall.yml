kind: Experiment
metadata:
  name: voter-stall
  description: One voter keeps stalling, and the node that pulls a camera is killed. The third node takes over.
  labels: {rule: half-working}
workload:
  streams:
    - {path: cam, pulled: true, read: [rtsp], config: {record: true, recordCopies: 2, sourceNodes: [a, b]}}
method:
  - {action: node-stall, selector: {nodes: [c]}, at: 0s, duration: 18s}
  - {action: node-kill, selector: {role: owner-of(cam)}, at: 2s..3s, duration: 14s}
verdict:
  expect: pass
  probes:
    - {probe: gap-max, tolerance: [0, 8000], aim: 3000}
    - {probe: recording-gap, tolerance: [0, 10000]}
    - {probe: recovery-time, tolerance: [0, 10000]}
