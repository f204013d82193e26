kind: Experiment
metadata:
  name: quorum-loss
  description: The quorum is lost for 5 s. The owner keeps serving the stream, even to new readers.
  labels: {rule: media-without-control}
method:
  - {action: node-kill, mode: majority, selector: {except: {role: owner-of(cam)}}, at: 500ms, duration: 5s}
  - {action: check, at: 2s, duration: 2s, probes: [{probe: nodes-without-quorum, tolerance: [1, 3]}]}
  - {action: reader-storm, selector: {role: owner-of(cam)}, count: 5, at: 3s, duration: 2s}
verdict:
  expect: pass
  probes:
    - {probe: heal-time, tolerance: [0, 10000], aim: 3000}
    - {probe: disconnects, tolerance: 0}
    - {probe: frames-lost, tolerance: 0}
    - {probe: first-frame-p99, readers: added, tolerance: [0, 1500]}
    - {probe: gap-max, tolerance: [0, 2000]}
    - {probe: gap-max, readers: added, tolerance: [0, 2000]}
    - {probe: recovery-time, tolerance: [0, 10000]}
