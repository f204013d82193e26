kind: Experiment
metadata:
  name: link-reset
  description: All of the owner's connections to other nodes are reset at once. Relays resume where they left off.
method:
  - {action: reset, selector: {role: owner-of(cam)}, at: 500ms..1500ms}
verdict:
  expect: pass
  probes:
    - {probe: gap-max, protocol: rtsp, tolerance: [0, 5000], aim: 700}
    - {probe: gap-max, tolerance: [0, 5000]}
    - {probe: disconnects, tolerance: 0}
    - {probe: frames-lost, tolerance: 0}
    - {probe: false-alarms, tolerance: 0}
    - {probe: recovery-time, tolerance: [0, 5000]}
