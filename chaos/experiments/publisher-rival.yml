kind: Experiment
metadata:
  name: publisher-rival
  description: A second publisher on another node replaces the first, or is refused where overridePublisher is off.
  labels: {rule: override}
workload:
  streams:
    - {path: open}
    - {path: locked, config: {overridePublisher: false}, read: [rtsp]}
method:
  - {action: publisher-add, path: open, at: 500ms, duration: 1s}
  - {action: publisher-add, path: locked, at: 500ms, duration: 1s}
verdict:
  expect: pass
  probes:
    - {probe: publishers-refused, tolerance: 1}
    - {probe: disconnects, tolerance: 0}
    - {probe: gap-max, tolerance: [0, 2000]}
    - {probe: recovery-time, tolerance: [0, 5000]}
