kind: Experiment
metadata:
  name: owner-pause
  description: The owner freezes, loses the stream to its standby, and wakes up with old frames to send.
  labels: {rule: fencing}
workload:
  streams:
    - {path: cam, publishOn: {role: raft-follower}, standbyOn: {}}
method:
  - {action: node-pause, selector: {role: owner-of(cam)}, at: 500ms..1500ms, duration: 2s}
  - {action: wait, duration: 2s}
verdict:
  expect: pass
  probes:
    - {probe: gap-max, protocol: rtsp, tolerance: [0, 5000], aim: 1200}
    - {probe: gap-max, tolerance: [0, 5000]}
    - {probe: disconnects, tolerance: 0}
    - {probe: owner-changes, tolerance: [1, 3]}
    - {probe: recovery-time, tolerance: [0, 5000]}
