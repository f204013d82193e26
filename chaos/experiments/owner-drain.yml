kind: Experiment
metadata:
  name: owner-drain
  description: A node that is both owner and leader is drained. It hands over both roles before closing sessions.
  labels: {rule: drain}
workload:
  streams:
    - {path: cam, publishOn: {role: raft-leader}, standbyOn: {}}
method:
  - {action: node-drain, selector: {role: owner-of(cam)}, at: 500ms..1500ms, duration: 3s}
verdict:
  expect: pass
  probes:
    - {probe: gap-max, protocol: rtsp, tolerance: [0, 5000], aim: 300}
    - {probe: gap-max, tolerance: [0, 5000]}
    - {probe: disconnects, tolerance: 0}
    - {probe: owner-changes, tolerance: [1, 3]}
    - {probe: leader-changes, tolerance: [1, 3]}
    - {probe: recovery-time, tolerance: [0, 5000]}
