kind: Experiment
metadata:
  name: transcoder-kill
  description: The node that transcodes a stream is killed. Another takes over, and the original is not affected. Needs ffmpeg.
  labels: {rule: dead-node}
workload:
  streams:
    - path: cam
      publishOn: {nodes: [a]}
      readOn: {nodes: [a]}
      readRendition: 180p
      config: {transcode: [180p], transcodeNodes: [b, c]}
method:
  - {action: node-kill, selector: {role: transcoder-of(cam)}, at: 500ms..1500ms, duration: 3s}
verdict:
  expect: pass
  probes:
    - {probe: gap-max, readers: rendition, tolerance: [200, 6000], aim: 2000}
    - {probe: disconnects, readers: all, tolerance: 0}
    - {probe: frames-lost, tolerance: 0}
    - {probe: gap-max, tolerance: [0, 2000]}
    - {probe: recovery-time, tolerance: [0, 10000]}
