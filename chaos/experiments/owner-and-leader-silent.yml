kind: Experiment
metadata:
  name: owner-and-leader-silent
  description: The owner goes silent while it leads Raft. Its packets are dropped, and none of its sockets closes.
  labels: {target: namespaces}
runs: 30
workload:
  streams:
    - {path: cam, publishOn: {role: raft-leader}, standbyOn: {}}
method:
  - {action: uplink-cut, selector: {role: owner-of(cam)}, at: 500ms..1500ms, duration: 3s}
verdict:
  expect: pass
  probes:
    - {probe: gap-max, protocol: rtsp, tolerance: [0, 5000], aim: 1000}
    - {probe: gap-max, tolerance: [0, 5000]}
    - {probe: disconnects, tolerance: 0}
    - {probe: owner-changes, tolerance: [1, 3]}
    - {probe: recovery-time, tolerance: [0, 10000]}
