kind: Experiment
metadata:
  name: voter-stall
  description: One follower keeps stalling, and the other is killed. Its camera moves to another node.
  labels: {rule: half-working}
workload:
  # One for each node.
  streams:
    - {path: door, pulled: true, read: [rtsp], config: {record: true, recordCopies: 2}}
    - {path: yard, pulled: true, read: [rtsp], config: {record: true, recordCopies: 2}}
    - {path: gate, pulled: true, read: [rtsp], config: {record: true, recordCopies: 2}}
method:
  - {action: node-stall, selector: {role: raft-follower}, at: 0s, duration: 18s}
  - {action: node-kill, selector: {role: raft-follower}, at: 2s..3s, duration: 14s}
verdict:
  expect: pass
  probes:
    - {probe: gap-max, tolerance: [0, 8000], aim: 3000}
    - {probe: recording-gap, tolerance: [0, 10000]}
    - {probe: recovery-time, tolerance: [0, 10000]}
