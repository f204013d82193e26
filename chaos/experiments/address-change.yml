kind: Experiment
metadata:
  name: address-change
  description: A site's router gets a new public address, and then a core node does. No configuration changes.
  labels: {target: namespaces}
cluster:
  nodes: 4
  sites:
    shop: {nodes: [d], edge: true}
workload:
  streams:
    - {path: centre, publishOn: {nodes: [b]}, read: [rtsp]}
    - {path: shop, pulled: true, site: shop, config: {sourceZone: shop}, read: [rtsp]}
method:
  - {action: address-change, selector: {zones: [shop]}, at: 500ms..1500ms, duration: 2s}
  - {action: check, duration: 15s, probes: [{probe: readers-stalled, tolerance: 0}, {probe: nodes-unready, tolerance: 0}]}
  - {action: address-change, selector: {nodes: [b]}, duration: 2s}
  - {action: check, duration: 15s, probes: [{probe: readers-stalled, tolerance: 0}, {probe: nodes-unready, tolerance: 0}]}
  # New connections must find the new address too.
  - {action: node-restart, selector: {zones: [shop]}}
verdict:
  expect: pass
  probes:
    - {probe: cameras-misplaced, tolerance: 0}
    - {probe: gap-max, path: centre, tolerance: [0, 10000]}
    - {probe: recovery-time, tolerance: [0, 15000]}
