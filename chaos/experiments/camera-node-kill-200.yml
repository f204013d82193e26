kind: Experiment
metadata:
  name: camera-node-kill-200
  description: A node that pulls a third of 200 cameras is killed. All streams recover.
  labels: {rule: dead-node}
cluster:
  # Otherwise a node that other runs slow down would be full.
  config: {capacityReaders: 1000}
workload:
  streams:
    - {path: cam, pulled: true, count: 200, fps: 5, bitrate: 20k, audio: false, read: [rtsp], readOn: {role: raft-leader}}
method:
  - {action: node-kill, selector: {role: raft-follower}, at: 500ms..1500ms, duration: 3s}
verdict:
  expect: pass
  probes:
    - {probe: gap-max, protocol: rtsp, tolerance: [0, 9000], aim: 5000}
    - {probe: disconnects, tolerance: 0}
    - {probe: recovery-time, tolerance: [0, 10000]}
