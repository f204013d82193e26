kind: Experiment
metadata:
  name: uplink-outage
  description: An edge is cut off for two minutes. It keeps recording and serving its camera, and rejoins by itself.
  labels: {target: namespaces, suite: long}
runs: 1
cluster:
  nodes: 4
  sites:
    shop: {nodes: [d], edge: true}
workload:
  streams:
    - {path: shop, pulled: true, site: shop, config: {sourceNodes: [d], record: true}, read: [rtsp]}
method:
  - {action: uplink-cut, selector: {zones: [shop]}, at: 500ms..1500ms, duration: 2m}
  - {action: reader-storm, selector: {zones: [shop]}, count: 3, at: 1m, duration: 4s}
verdict:
  expect: pass
  probes:
    - {probe: recording-gap, tolerance: [0, 40]}
    - {probe: gap-max, readers: hit, tolerance: [0, 1000]}
    - {probe: disconnects, readers: hit, tolerance: 0}
    - {probe: first-frame-p99, readers: added, tolerance: [0, 1500]}
    - {probe: cameras-misplaced, tolerance: 0}
    - {probe: needless-elections, tolerance: 0}
    - {probe: heal-time, tolerance: [0, 20000], aim: 5000}
    - {probe: gap-max, readers: added, tolerance: [0, 2000]}
    - {probe: recovery-time, tolerance: [0, 20000]}
