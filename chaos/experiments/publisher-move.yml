kind: Experiment
metadata:
  name: publisher-move
  description: The publisher repeatedly moves to another node.
  labels: {rule: epochs}
method:
  - {action: publisher-move, at: 500ms, every: 700ms..1300ms, until: 4s}
verdict:
  expect: pass
  probes:
    - {probe: gap-max, protocol: rtsp, tolerance: [0, 5000], aim: 300}
    - {probe: gap-max, tolerance: [0, 5000]}
    - {probe: disconnects, tolerance: 0}
    - {probe: owner-changes, tolerance: [3, 5]}
    - {probe: recovery-time, tolerance: [0, 5000]}
