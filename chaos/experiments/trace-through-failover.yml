kind: Experiment
metadata:
  name: trace-through-failover
  description: The owner is killed. A single trace still covers the stream's lifetime across all nodes.
workload:
  streams:
    - {path: cam, publishOn: {role: raft-follower}, standbyOn: {}}
method:
  - {action: node-kill, selector: {role: owner-of(cam)}, at: 1s, duration: 1s}
  - {action: wait, duration: 1s}
verdict:
  expect: pass
  probes:
    - {probe: trace-breaks, tolerance: 0}
    - {probe: trace-nodes, tolerance: 3}
    - {probe: metric-increase, metric: weft_takeovers_total, tolerance: [1, 3]}
    - {probe: gap-max, tolerance: [0, 5000]}
    - {probe: recovery-time, tolerance: [0, 10000]}
