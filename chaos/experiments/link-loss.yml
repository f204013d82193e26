kind: Experiment
metadata:
  name: link-loss
  description: All links lose 5 % of their packets.
method:
  - {action: loss, loss: {loss: 5}, mode: all, at: 500ms, duration: 3s}
verdict:
  expect: pass
  probes:
    - {probe: gap-max, tolerance: [0, 5000]}
    - {probe: disconnects, tolerance: 0}
    - {probe: frames-lost, tolerance: 0}
    - {probe: false-alarms, tolerance: 0}
    - {probe: recovery-time, tolerance: [0, 5000]}
