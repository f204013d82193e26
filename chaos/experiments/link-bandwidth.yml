kind: Experiment
metadata:
  name: link-bandwidth
  description: The links have half the bandwidth that the stream needs. Readers skip frames and stay connected.
workload:
  streams:
    - {path: cam, bitrate: 2M}
method:
  - {action: bandwidth, bandwidth: {rate: 1mbit, limit: 32000}, mode: all, at: 500ms, duration: 3s}
verdict:
  expect: pass
  probes:
    - {probe: gap-max, tolerance: [0, 5000]}
    - {probe: disconnects, tolerance: 0}
    - {probe: false-alarms, tolerance: 0}
    - {probe: recovery-time, tolerance: [0, 5000]}
