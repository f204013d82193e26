kind: Experiment
metadata:
  name: leader-kill
  description: The Raft leader is killed while publishers race for paths. Claims continue and stay linearizable.
  labels: {rule: one-owner}
runs: 100
workload:
  streams:
    - {path: cam, publishOn: {role: raft-follower}}
  claims: 40ms
method:
  - {action: node-kill, selector: {role: raft-leader}, at: 500ms..1500ms, duration: 1s}
verdict:
  expect: pass
  probes:
    - {probe: claim-gap, tolerance: [0, 5000], aim: 500}
    - {probe: disconnects, tolerance: 0}
    - {probe: frames-lost, tolerance: 0}
    - {probe: gap-max, tolerance: [0, 2000]}
    - {probe: recovery-time, tolerance: [0, 10000]}
