kind: Experiment
metadata:
  name: webrtc-loss
  description: A WebRTC publisher and its readers lose 3 % of their packets each way.
workload:
  streams:
    - {path: cam, publish: webrtc, read: [webrtc, rtsp]}
method:
  - {action: loss, plane: webrtc, direction: both, loss: {loss: 3}, mode: all, at: 500ms, duration: 3s}
verdict:
  expect: pass
  probes:
    - {probe: gap-max, tolerance: [0, 5000]}
    - {probe: disconnects, tolerance: 0}
    - {probe: recovery-time, tolerance: [0, 5000]}
