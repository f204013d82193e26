kind: Experiment
metadata:
  name: rolling-restart
  description: The nodes restart one at a time. With --upgrade-to they come back as another release.
  labels: {rule: upgrade}
workload:
  streams:
    - {path: cam, standbyOn: {}}
  claims: 200ms
  changes: 200ms
method:
  - {action: node-restart, selector: {nodes: [a]}, after: 500ms}
  - {action: node-restart, selector: {nodes: [b]}, after: 3s}
  - {action: node-restart, selector: {nodes: [c]}, after: 3s}
verdict:
  expect: pass
  probes:
    - {probe: claim-gap, tolerance: [0, 5000]}
    - {probe: heal-time, tolerance: [0, 10000]}
    - {probe: recovery-time, tolerance: [0, 10000]}
