kind: Experiment
metadata:
  name: publisher-return-without-quorum
  description: A publisher that reconnects to the owner needs no commit, so it is accepted without a quorum.
  labels: {rule: node-owns}
method:
  - {action: node-kill, mode: majority, selector: {except: {role: owner-of(cam)}}, at: 500ms, duration: 4s}
  - {action: publisher-drop, at: 2s, duration: 200ms}
verdict:
  expect: pass
  probes:
    - {probe: gap-max, tolerance: [0, 2000]}
    - {probe: disconnects, tolerance: 0}
    - {probe: publishers-refused, tolerance: 0}
    - {probe: owner-changes, tolerance: 0}
    - {probe: recovery-time, tolerance: [0, 10000]}
