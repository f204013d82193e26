kind: Experiment
metadata:
  name: link-cut
  description: The link between a stream's owner and one other node is cut. The relay takes a detour, and returns.
  labels: {target: namespaces}
workload:
  streams:
    - {path: cam, read: [rtsp]}
method:
  - {action: link-cut, selector: {role: owner-of(cam)}, target: {mode: one}, at: 500ms, duration: 8s}
  - {action: check, at: 3s, duration: 5s, probes: [{probe: detours, tolerance: [1, 2]}, {probe: readers-stalled, tolerance: 0}]}
  - {action: check, at: 9s, duration: 20s, probes: [{probe: detours, tolerance: 0}]}
verdict:
  expect: pass
  probes:
    - {probe: gap-max, tolerance: [0, 5000], aim: 2000}
    - {probe: disconnects, tolerance: 0}
    - {probe: epoch-changes, tolerance: 0}
    - {probe: false-alarms, tolerance: 0}
    - {probe: recovery-time, tolerance: [0, 5000]}
