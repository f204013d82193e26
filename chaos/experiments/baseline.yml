kind: Experiment
metadata:
  name: baseline
  description: >-
    No fault: measures one-hop latency, and claim latency while all nodes race for one path.
workload:
  streams:
    - {path: cam, readOn: {except: {role: owner-of(cam)}}}
  claims: 130ms
method:
  - {action: wait, duration: 5s}
verdict:
  expect: pass
  probes:
    - {probe: latency-p50, protocol: rtsp, tolerance: [0, 100], aim: 1.5}
    - {probe: latency-p99, protocol: rtsp, tolerance: [0, 1000], aim: 8}
    - {probe: claim-p50, tolerance: [0, 1000]}
    - {probe: claim-p99, tolerance: [0, 3000]}
    - {probe: disconnects, tolerance: 0}
    - {probe: frames-lost, tolerance: 0}
    - {probe: gap-max, tolerance: [0, 2000]}
