kind: Experiment
metadata:
  name: two-of-five-kill
  description: In a cluster of five, the leader and a follower are killed at once. Claims and streams continue.
  labels: {rule: one-owner}
cluster: {nodes: 5}
workload:
  streams:
    - {path: cam, publishOn: {role: raft-follower}}
  claims: 100ms
method:
  - {name: kill a follower, action: node-kill, selector: {role: raft-follower, except: {role: owner-of(cam)}}, at: 1s, duration: 3s}
  - {name: kill the leader, action: node-kill, selector: {role: raft-leader}, at: 1s, duration: 3s}
verdict:
  expect: pass
  probes:
    - {probe: claim-gap, tolerance: [0, 5000]}
    - {probe: down-time, tolerance: [0, 5000], aim: 1200}
    - {probe: heal-time, tolerance: [0, 10000], aim: 3000}
    - {probe: disconnects, tolerance: 0}
    - {probe: frames-lost, tolerance: 0}
    - {probe: gap-max, tolerance: [0, 2000]}
    - {probe: recovery-time, tolerance: [0, 10000]}
