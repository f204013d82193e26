kind: Experiment
metadata:
  name: claim
  description: >-
    No fault: measures the RECORD response time for one publisher at a time, on each node in turn.
workload:
  claims: 31ms
  race: false
method:
  - {action: wait, duration: 5s}
verdict:
  expect: pass
  probes:
    - {probe: claim-p50, tolerance: [0, 1000], aim: 2}
    - {probe: claim-p99, tolerance: [0, 3000], aim: 15}
    - {probe: gap-max, tolerance: [0, 2000]}
