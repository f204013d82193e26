kind: Experiment
metadata:
  name: standby-disk-slow
  description: The owner and leader is cut off while its standby's node has a slow disk. The takeover does not wait for it.
  labels: {rule: standby}
cluster: {nodes: 5}
workload:
  streams:
    - {path: cam, publishOn: {role: raft-leader}, standbyOn: {}, read: [rtsp], bitrate: 100k, fps: 10, audio: false}
method:
  - {action: disk-slow, selector: {role: standby-of(cam)}, delay: {latency: 3s}, at: 1s, duration: 14s}
  - {action: partition, selector: {role: owner-of(cam)}, direction: both, at: 2s, duration: 2s}
verdict:
  expect: pass
  probes:
    - {probe: gap-max, tolerance: [0, 2000], aim: 1000}
    - {probe: disconnects, tolerance: 0}
    - {probe: owner-changes, tolerance: 1}
    - {probe: recovery-time, tolerance: [0, 10000]}
