kind: Experiment
metadata:
  name: link-duplicate
  description: A fifth of the packets between nodes are duplicated.
method:
  - {action: duplicate, duplicate: {duplicate: 20}, mode: all, at: 500ms, duration: 3s}
verdict:
  expect: pass
  probes:
    - {probe: gap-max, tolerance: [0, 5000]}
    - {probe: disconnects, tolerance: 0}
    - {probe: frames-lost, tolerance: 0}
    - {probe: false-alarms, tolerance: 0}
    - {probe: recovery-time, tolerance: [0, 5000]}
