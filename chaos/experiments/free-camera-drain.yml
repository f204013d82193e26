kind: Experiment
metadata:
  name: free-camera-drain
  description: The node that pulls a camera is drained. The camera makes no keyframe for a new client.
  labels: {rule: drain}
runs: 50
workload:
  streams:
    - {path: cam, pulled: true, sharedEncoder: true, gop: 2s}
# The deadline of the drain is half its duration, and must leave time for a keyframe.
method:
  - {action: node-drain, selector: {role: owner-of(cam)}, at: 500ms..2500ms, duration: 10s}
verdict:
  expect: pass
  probes:
    - {probe: frames-lost, tolerance: 0}
    - {probe: frames-repeated, tolerance: 0}
    - {probe: timeline-shift, protocol: rtsp, tolerance: [0, 1]}
    - {probe: gap-max, protocol: rtsp, tolerance: [0, 1000], aim: 100}
    - {probe: gap-max, tolerance: [0, 2000]}
    - {probe: disconnects, tolerance: 0}
    - {probe: owner-changes, tolerance: [1, 3]}
    - {probe: recovery-time, tolerance: [0, 10000]}
