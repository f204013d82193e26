kind: Experiment
metadata:
  name: cold-join
  description: Measures the first reader's start on each node that has to fetch the stream from its owner.
workload:
  streams:
    - {path: cam, read: []}
method:
  - {action: reader-storm, count: 1, mode: all, selector: {except: {role: owner-of(cam)}}, at: 500ms..1500ms, duration: 3s}
verdict:
  expect: pass
  probes:
    - {probe: first-frame-p99, readers: added, tolerance: [0, 2000], aim: 150}
    - {probe: behind-live, readers: added, tolerance: [0, 3000], aim: 300}
    - {probe: gap-max, readers: added, tolerance: [0, 2000]}
