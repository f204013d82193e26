kind: Experiment
metadata:
  name: free-camera-leader-drain
  description: The leader, which pulls some of six cameras, is drained. The camera makes no keyframe for a new client.
  labels: {rule: drain}
runs: 50
workload:
  streams:
    - {path: cam, count: 6, bitrate: 100k, read: [rtsp], pulled: true, sharedEncoder: true, gop: 2s}
# The deadline of the drain is half its duration, and must leave time for a keyframe.
# A takeover within a stream's first segment is not seamless.
method:
  - {action: node-drain, selector: {role: raft-leader}, at: 2500ms..4500ms, duration: 10s}
verdict:
  expect: pass
  probes:
    - {probe: frames-lost, tolerance: 0}
    - {probe: frames-repeated, tolerance: 0}
    - {probe: timeline-shift, protocol: rtsp, tolerance: [0, 1]}
    - {probe: gap-max, protocol: rtsp, tolerance: [0, 1000], aim: 100}
    - {probe: disconnects, tolerance: 0}
    - {probe: metric-increase, metric: weft_takeovers_total, tolerance: [1, 12]}
    - {probe: recovery-time, tolerance: [0, 10000]}
