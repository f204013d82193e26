kind: Experiment
metadata:
  name: partition-bridge
  description: Two nodes cannot reach each other, but both still reach the third. Neither is declared down.
  labels: {rule: detection}
workload:
  claims: 200ms
  changes: 200ms
method:
  - {action: bridge, selector: {role: owner-of(cam)}, at: 500ms..1500ms, duration: 3s}
verdict:
  expect: pass
  probes:
    - {probe: false-alarms, tolerance: 0}
    - {probe: heal-time, tolerance: [0, 10000], aim: 3000}
    - {probe: disconnects, tolerance: 0}
    - {probe: frames-lost, tolerance: 0}
    - {probe: gap-max, tolerance: [0, 2000]}
    - {probe: recovery-time, tolerance: [0, 5000]}
