kind: Experiment
metadata:
  name: cpu-stress
  description: Background load uses 90 % of all cores for an hour. No node is declared down.
  labels: {rule: detection, suite: long}
runs: 1
method:
  - {action: cpu-stress, load: 90, at: 0s, duration: 1m, every: 1m, until: 1h}
verdict:
  expect: pass
  probes:
    - {probe: false-alarms, tolerance: 0}
    - {probe: disconnects, tolerance: 0}
    - {probe: gap-max, tolerance: [0, 5000]}
    - {probe: recovery-time, tolerance: [0, 5000]}
