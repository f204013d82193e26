kind: Experiment
metadata:
  name: free-camera-silent
  description: The node that pulls a camera goes silent. A second node pulls it as a standby.
  labels: {target: namespaces}
runs: 50
workload:
  streams:
    - {path: cam, pulled: true, sharedEncoder: true, gop: 2s, config: {sourceStandby: true}}
method:
  - {action: uplink-cut, selector: {role: owner-of(cam)}, at: 500ms..2500ms, duration: 4s}
verdict:
  expect: pass
  probes:
    - {probe: frames-lost, tolerance: 0}
    - {probe: frames-repeated, tolerance: 0}
    - {probe: timeline-shift, protocol: rtsp, tolerance: [0, 1]}
    - {probe: gap-max, protocol: rtsp, tolerance: [0, 2000], aim: 300}
    - {probe: gap-max, tolerance: [0, 2000]}
    - {probe: disconnects, tolerance: 0}
    - {probe: owner-changes, tolerance: [1, 3]}
    - {probe: recovery-time, tolerance: [0, 10000]}
