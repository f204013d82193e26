kind: Experiment
metadata:
  name: site-nat
  description: Two core nodes behind separate NATs can only dial out. Streams play on every node, in all directions.
  labels: {target: namespaces}
cluster:
  nodes: 5
  sites:
    shop: {nodes: [d]}
    ship: {nodes: [e]}
workload:
  streams:
    - {path: centre, publishOn: {nodes: [a]}, read: [rtsp], bitrate: 100k}
    - {path: shop, publishOn: {nodes: [d]}, read: [rtsp], bitrate: 100k}
    - {path: ship, pulled: true, site: ship, config: {sourceZone: ship}, read: [rtsp], bitrate: 100k}
method:
  - {action: wait, duration: 3s}
verdict:
  expect: pass
  probes:
    - {probe: cameras-misplaced, tolerance: 0}
    - {probe: disconnects, tolerance: 0}
    - {probe: frames-lost, tolerance: 0}
    - {probe: false-alarms, tolerance: 0}
    - {probe: gap-max, tolerance: [0, 2000]}
