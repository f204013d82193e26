kind: Experiment
metadata:
  name: thin-line
  description: A node on a line of 2 Mbit/s misses changes to a large configuration. It catches up when it returns.
  labels: {target: namespaces}
runs: 3
cluster:
  nodes: 4
  sites:
    shop: {nodes: [d], edge: true}
workload:
  streams:
    - {path: cam, publishOn: {nodes: [a]}, read: [rtsp]}
    - {path: idle, count: 300, pulled: true, config: {sourceOnDemand: true}, read: []}
  changes: 1s
method:
  - {action: line-limit, selector: {zones: [shop]}, bandwidth: {rate: 2mbit}, at: 0s, duration: 45s}
  - {action: node-kill, selector: {zones: [shop]}, at: 1s, duration: 20s}
  - {action: check, duration: 20s, probes: [{probe: log-lag, tolerance: [0, 2]}, {probe: readers-stalled, readers: all, tolerance: 0}]}
verdict:
  expect: pass
  probes:
    - {probe: leader-changes, tolerance: 0}
    - {probe: disconnects, tolerance: 0}
    - {probe: frames-lost, tolerance: 0}
    - {probe: gap-max, tolerance: [0, 2000]}
    - {probe: recovery-time, tolerance: [0, 10000]}
