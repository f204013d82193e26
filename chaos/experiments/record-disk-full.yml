kind: Experiment
metadata:
  name: record-disk-full
  description: The disk of a recording leader fills up. It keeps its readers and its vote, and resumes recording by itself.
  labels: {rule: recording}
cluster:
  config: {pathDefaults: {recordPath: data/recordings/%path/%s%f}}
workload:
  claims: 200ms
  # Enough changes that the Raft log has to grow while the disk is full.
  changes: 10ms
  streams:
    - {path: cam, publishOn: {role: raft-leader}, read: [rtsp], config: {record: true}}
steadyState:
  probes:
    - {probe: metric, metric: weft_record_open_segments, tolerance: 1}
    - {probe: metric, metric: weft_record_stopped_paths, tolerance: 0}
method:
  # Longer than one attempt to resume. Playback bridges the hole of 3 s that a shorter fault can leave.
  - {action: disk-fill, selector: {role: owner-of(cam)}, at: 1500ms..2s, duration: 6s}
  - {action: check, at: 2s, duration: 8s, probes: [{probe: metric, metric: weft_record_stopped_paths, tolerance: 1}]}
verdict:
  expect: pass
  probes:
    - {probe: frames-lost, tolerance: 0}
    - {probe: disconnects, tolerance: 0}
    # A leader that cannot write its log steps down, as in disk-full.
    - {probe: leader-changes, tolerance: 0}
    - {probe: claim-gap, tolerance: [0, 2000]}
    # 6 s of fault, up to 1 s to fill the disk, a part of 1 s, 2 s until the next attempt, and 1 s until a keyframe.
    - {probe: recorded-gap-max, tolerance: [4000, 11000]}
    - {probe: recorded-clips, tolerance: 2}
    - {probe: recorded-frames-duplicated, tolerance: 0}
    - {probe: recorded-frames-corrupt, tolerance: 0}
    - {probe: gap-max, tolerance: [0, 2000]}
    - {probe: recovery-time, tolerance: [0, 5000]}
