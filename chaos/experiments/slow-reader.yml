kind: Experiment
metadata:
  name: slow-reader
  description: A reader stops reading. It loses frames, but no other reader does.
workload:
  streams:
    - {path: cam, bitrate: 10M, read: [rtsp]}
method:
  - {action: slow-reader, selector: {role: owner-of(cam)}, at: 500ms, duration: 6s}
verdict:
  expect: pass
  probes:
    - {probe: gap-max, tolerance: [0, 5000]}
    - {probe: disconnects, tolerance: 0}
    - {probe: frames-lost, tolerance: 0}
    - {probe: frames-lost, readers: added, tolerance: [1, 200]}
    - {probe: recovery-time, tolerance: [0, 5000]}
