kind: Experiment
metadata:
  name: camera-relay-closed
  description: The relay port of the node that pulls a camera is closed, and stays so. The camera moves to another node.
  labels: {rule: half-working}
workload:
  streams:
    - {path: cam, pulled: true, read: [rtsp], config: {record: true}}
method:
  - {action: relay-block, selector: {role: owner-of(cam)}, at: 1s..2s, duration: 30s}
verdict:
  expect: pass
  probes:
    - {probe: gap-max, tolerance: [0, 20000]}
    - {probe: recording-gap, tolerance: [0, 3000]}
    - {probe: owner-changes, tolerance: 1}
    - {probe: recovery-time, tolerance: [0, 15000]}
