kind: Experiment
metadata:
  name: join-during-failover
  description: Readers keep joining on the other nodes while the owner dies. All of them receive video.
  labels: {rule: standby}
workload:
  streams:
    - {path: cam, standbyOn: {}, read: []}
method:
  - {action: reader-storm, count: 10, mode: all, selector: {except: {role: owner-of(cam)}}, at: 450ms..500ms, duration: 3s}
  - {action: node-kill, selector: {role: owner-of(cam)}, at: 500ms, duration: 2s}
verdict:
  expect: pass
  probes:
    - {probe: first-frame-p99, readers: added, tolerance: [0, 2000], aim: 700}
    - {probe: disconnects, readers: added, tolerance: 0}
    - {probe: gap-max, readers: added, tolerance: [0, 5000]}
