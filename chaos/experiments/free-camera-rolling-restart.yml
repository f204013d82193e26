kind: Experiment
metadata:
  name: free-camera-rolling-restart
  description: Three nodes that record 20 cameras are drained and restarted in turn. The footage has every frame once.
  labels: {rule: upgrade}
runs: 3
workload:
  streams:
    - path: cam
      count: 20
      pulled: true
      sharedEncoder: true
      gop: 2s
      bitrate: 100k
      read: [rtsp]
      config: {record: true, recordCopies: 2}
method:
  - {action: node-drain, selector: {nodes: [a]}, after: 3s, duration: 8s}
  - {action: node-restart, selector: {nodes: [a]}}
  - {action: node-drain, selector: {nodes: [b]}, after: 3s, duration: 8s}
  - {action: node-restart, selector: {nodes: [b]}}
  - {action: node-drain, selector: {nodes: [c]}, after: 3s, duration: 8s}
  - {action: node-restart, selector: {nodes: [c]}}
verdict:
  expect: pass
  probes:
    - {probe: recorded-frames-lost, readers: all, tolerance: 0}
    - {probe: recorded-frames-duplicated, tolerance: 0}
    - {probe: recorded-frames-corrupt, tolerance: 0}
    - {probe: recorded-clips, tolerance: 1}
    - {probe: recorded-gap-max, tolerance: 0}
    - {probe: recovery-time, tolerance: [0, 10000]}
