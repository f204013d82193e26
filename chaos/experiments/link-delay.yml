kind: Experiment
metadata:
  name: link-delay
  description: All links get 30 ms of delay with jitter.
method:
  - {action: delay, delay: {latency: 30ms, jitter: 10ms, correlation: 50}, mode: all, at: 500ms, duration: 3s}
verdict:
  expect: pass
  probes:
    - {probe: gap-max, tolerance: [0, 5000]}
    - {probe: disconnects, tolerance: 0}
    - {probe: frames-lost, tolerance: 0}
    - {probe: false-alarms, tolerance: 0}
    - {probe: recovery-time, tolerance: [0, 5000]}
