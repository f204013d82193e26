kind: Experiment
metadata:
  name: relay-kill
  description: The node that relays a stream into its zone is killed. Its children resume where they left off.
cluster: {nodes: 4, zones: [east, west, west, west]}
workload:
  streams:
    - {path: cam, publishOn: {zones: [east]}}
method:
  - {action: node-kill, selector: {role: relay-of(cam)}, at: 500ms..1500ms, duration: 1s}
verdict:
  expect: pass
  probes:
    - {probe: gap-max, protocol: rtsp, tolerance: [0, 5000], aim: 300}
    - {probe: gap-max, tolerance: [0, 5000]}
    - {probe: disconnects, tolerance: 0}
    - {probe: frames-lost, tolerance: 0}
    - {probe: recovery-time, tolerance: [0, 10000]}
