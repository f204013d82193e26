kind: Experiment
metadata:
  name: clock-step
  description: The owner's clock jumps an hour forward, then the leader's an hour back. Nothing depends on it.
  labels: {rule: media-without-control}
workload:
  claims: 200ms
method:
  - {action: clock-step, selector: {role: owner-of(cam)}, timeOffset: 1h, at: 500ms, duration: 3s}
  - {action: clock-step, selector: {role: raft-leader}, timeOffset: -1h, duration: 3s}
verdict:
  expect: pass
  probes:
    - {probe: disconnects, tolerance: 0}
    - {probe: frames-lost, tolerance: 0}
    - {probe: false-alarms, tolerance: 0}
    - {probe: gap-max, tolerance: [0, 2000]}
    - {probe: recovery-time, tolerance: [0, 5000]}
