kind: Experiment
metadata:
  name: owner-and-leader-kill
  description: The owner is killed while it leads Raft, so the standby has to wait for an election.
  labels: {rule: standby}
runs: 100
workload:
  streams:
    - {path: cam, publishOn: {role: raft-leader}, standbyOn: {}}
method:
  - {action: node-kill, selector: {role: owner-of(cam)}, at: 500ms..1500ms, duration: 1s}
verdict:
  expect: pass
  probes:
    - {probe: gap-max, protocol: rtsp, tolerance: [0, 5000], aim: 700}
    - {probe: gap-max, tolerance: [0, 5000]}
    - {probe: disconnects, tolerance: 0}
    - {probe: owner-changes, tolerance: [1, 3]}
    - {probe: recovery-time, tolerance: [0, 10000]}
