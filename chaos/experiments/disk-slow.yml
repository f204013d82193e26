kind: Experiment
metadata:
  name: disk-slow
  description: Every disk write on the leader takes 300 ms longer. Media is not delayed.
  labels: {rule: disk}
workload:
  claims: 200ms
  changes: 200ms
method:
  - {action: disk-slow, selector: {role: raft-leader}, delay: {latency: 300ms}, at: 500ms..1500ms, duration: 3s}
verdict:
  expect: pass
  probes:
    - {probe: claim-gap, tolerance: [0, 5000]}
    - {probe: disconnects, tolerance: 0}
    - {probe: frames-lost, tolerance: 0}
    - {probe: gap-max, tolerance: [0, 2000]}
    - {probe: recovery-time, tolerance: [0, 5000]}
