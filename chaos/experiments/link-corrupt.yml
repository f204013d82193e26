kind: Experiment
metadata:
  name: link-corrupt
  description: A bit is flipped in 5 % of the packets between nodes. No reader receives corrupt data.
method:
  - {action: corrupt, corrupt: {corrupt: 5}, mode: all, at: 500ms, duration: 3s}
verdict:
  expect: pass
  probes:
    - {probe: gap-max, tolerance: [0, 5000]}
    - {probe: disconnects, tolerance: 0}
    - {probe: frames-lost, tolerance: 0}
    - {probe: false-alarms, tolerance: 0}
    - {probe: recovery-time, tolerance: [0, 5000]}
