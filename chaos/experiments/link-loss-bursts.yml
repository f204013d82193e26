kind: Experiment
metadata:
  name: link-loss-bursts
  description: All links lose 5 % of their packets, three in a row on average.
method:
  - {action: loss, loss: {loss: 5, burst: 3}, mode: all, at: 500ms, duration: 3s}
verdict:
  expect: pass
  probes:
    - {probe: gap-max, tolerance: [0, 5000]}
    - {probe: disconnects, tolerance: 0}
    - {probe: recovery-time, tolerance: [0, 5000]}
