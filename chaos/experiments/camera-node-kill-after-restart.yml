kind: Experiment
metadata:
  name: camera-node-kill-after-restart
  description: The node that pulls a camera is killed just after another node has restarted.
  labels: {rule: detection}
workload:
  streams:
    - {path: cam, pulled: true}
method:
  - {action: node-kill, selector: {except: {role: owner-of(cam)}}, at: 500ms..1500ms, duration: 1s}
  - {action: node-kill, selector: {role: owner-of(cam)}, after: 0s..500ms, duration: 4s}
verdict:
  expect: pass
  probes:
    - {probe: gap-max, protocol: rtsp, tolerance: [0, 3500], aim: 2000}
    - {probe: gap-max, tolerance: [0, 3500]}
    - {probe: disconnects, tolerance: 0}
    - {probe: recovery-time, tolerance: [0, 10000]}
