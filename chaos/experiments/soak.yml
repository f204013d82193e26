kind: Experiment
metadata:
  name: soak
  description: Two hours of random, overlapping faults. Node a is never restarted, so that leaks have time to show. Needs ffmpeg.
  labels: {suite: long}
runs: 1
cluster:
  nodes: 4
  edges: [d]
  config:
    pathDefaults: {recordSegmentDuration: 10s, recordDeleteAfter: 1m, recordUploadPath: ../storage, recordUploadDeleteAfter: 5m}
workload:
  streams:
    - {path: cam, standbyOn: {}, bitrate: 200k, forwardTo: {}, config: {record: true}}
    - {path: roaming-sub, bitrate: 100k, read: []}
    - path: roaming
      publish: rtmp
      bitrate: 200k
      read: [rtsp]
      readRendition: low
      config: {record: true, renditions: [{name: low, path: $MTX_PATH-sub}]}
    - {path: pulled, pulled: true, bitrate: 200k, read: [rtsp], readRendition: 90p, config: {transcode: [90p]}}
  # Frequent enough to trigger a Raft snapshot every few minutes. The heap slope uses the lows after snapshots.
  claims: 150ms
  changes: 5s
method:
  - {action: node-kill, selector: {except: {nodes: [a]}}, <<: &sometimes {at: 0s..90s, every: 20s..160s, duration: 1s..8s, until: 2h}}
  - {action: node-restart, selector: {except: {nodes: [a]}}, <<: *sometimes}
  - {action: node-pause, <<: *sometimes}
  - {action: node-drain, <<: *sometimes}
  - {action: partition, direction: both, <<: *sometimes}
  - {name: one-way partition, action: partition, <<: *sometimes}
  - {action: bridge, <<: *sometimes}
  - {action: reset, <<: *sometimes}
  - {action: delay, delay: {latency: 40ms, jitter: 20ms}, <<: *sometimes}
  - {action: loss, loss: {loss: 10, burst: 3}, <<: *sometimes}
  - {action: netem, duplicate: {duplicate: 10}, corrupt: {corrupt: 3}, reorder: {reorder: 20}, <<: *sometimes}
  - {action: bandwidth, bandwidth: {rate: 400kbit}, <<: *sometimes}
  - {action: disk-slow, delay: {latency: 200ms}, <<: *sometimes}
  - {action: disk-full, <<: *sometimes}
  - {action: fsync-fail, <<: *sometimes}
  - {action: publisher-drop, <<: *sometimes}
  - {action: publisher-stall, <<: *sometimes}
  - {action: publisher-flap, path: roaming, count: 3, <<: *sometimes}
  - {action: publisher-move, path: roaming, <<: *sometimes}
  - {action: slow-reader, <<: *sometimes}
  - {action: reader-storm, count: 10, <<: *sometimes}
verdict:
  expect: pass
  probes:
    - {probe: heap-slope, tolerance: [-1000, 10]}
    - {probe: memory-slope, tolerance: [-1000, 50]}
    - {probe: descriptor-slope, tolerance: [-1000, 20]}
    - {probe: metric, metric: weft_record_uploads_total, tolerance: [1, 1000000]}
    - {probe: changes-acknowledged, tolerance: [1, 1000000]}
    # A reader gives up a silent connection after 12 s. Then it reconnects and waits for a keyframe.
    - {probe: recovery-time, tolerance: [0, 20000]}
