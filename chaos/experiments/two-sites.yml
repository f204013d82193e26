kind: Experiment
metadata:
  name: two-sites
  description: >-
    Two edges behind separate NATs, one on a slow line, have cameras that play everywhere.
    The leader is killed, and then an uplink is cut for two minutes.
  labels: {target: namespaces, suite: long}
runs: 1
cluster:
  nodes: 5
  sites:
    shop: {nodes: [d], edge: true}
    ship: {nodes: [e], edge: true, rate: 10mbit, latency: 75ms}
workload:
  # Both sites have their cameras at 192.168.1.64 and 192.168.1.65.
  streams:
    - {path: shop-door, pulled: true, site: shop, config: {sourceNodes: [d], record: true}, read: [rtsp]}
    - {path: shop-till, pulled: true, site: shop, config: {sourceZone: shop, record: true}, read: [rtsp]}
    - {path: ship-deck, pulled: true, site: ship, config: {sourceNodes: [e], record: true}, read: [rtsp]}
    - {path: ship-hold, pulled: true, site: ship, config: {sourceZone: ship, record: true}, read: [rtsp]}
method:
  - {action: node-kill, selector: {role: raft-leader}, at: 3s..5s, duration: 15s}
  - {action: check, at: 12s, duration: 5s, probes: [{probe: readers-stalled, tolerance: 0}]}
  - {action: check, at: 22s, duration: 8s, probes: [{probe: readers-stalled, readers: all, tolerance: 0}]}
  - {action: uplink-cut, selector: {zones: [ship]}, at: 30s, duration: 2m}
  - action: check
    at: 2m
    duration: 5s
    probes:
      - {probe: readers-stalled, readers: all, path: shop-door, node: a, tolerance: 0}
      - {probe: readers-stalled, readers: all, path: ship-deck, node: a, tolerance: 1}
verdict:
  expect: pass
  probes:
    - {probe: needless-elections, tolerance: 0}
    - {probe: cameras-misplaced, tolerance: 0}
    - {probe: recording-gap, tolerance: [0, 40]}
    - {probe: gap-max, readers: all, path: ship-deck, node: e, tolerance: [0, 1000]}
    - {probe: gap-max, readers: all, path: ship-hold, node: e, tolerance: [0, 1000]}
    - {probe: readers-stalled, readers: all, tolerance: 0}
    - {probe: false-alarms, tolerance: 0}
    - {probe: heal-time, tolerance: [0, 20000], aim: 5000}
    - {probe: recovery-time, tolerance: [0, 20000]}
