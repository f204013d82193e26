kind: Experiment
metadata:
  name: free-camera-leader-silent
  description: The leader, which pulls some of six cameras, goes silent. Each has a standby.
  labels: {target: namespaces}
runs: 50
workload:
  streams:
    - {path: cam, count: 6, bitrate: 100k, read: [rtsp], pulled: true, sharedEncoder: true, gop: 2s, config: {sourceStandby: true}}
# A takeover within a stream's first segment is not seamless.
method:
  - {action: uplink-cut, selector: {role: raft-leader}, at: 2500ms..4500ms, duration: 4s}
verdict:
  expect: pass
  probes:
    - {probe: frames-lost, tolerance: 0}
    - {probe: frames-repeated, tolerance: 0}
    - {probe: timeline-shift, protocol: rtsp, tolerance: [0, 1]}
    - {probe: gap-max, protocol: rtsp, tolerance: [0, 2000], aim: 300}
    - {probe: disconnects, tolerance: 0}
    - {probe: metric-increase, metric: weft_takeovers_total, tolerance: [1, 12]}
    - {probe: recovery-time, tolerance: [0, 10000]}
