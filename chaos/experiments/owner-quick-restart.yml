kind: Experiment
metadata:
  name: owner-quick-restart
  description: The owner restarts before it is declared down. The new process inherits no paths from the old one.
  labels: {rule: incarnation}
workload:
  streams:
    - {path: cam, publishOn: {role: raft-follower}, standbyOn: {}}
  claims: 200ms
method:
  - {action: node-kill, selector: {role: owner-of(cam)}, at: 500ms..1500ms}
verdict:
  expect: pass
  probes:
    - {probe: gap-max, protocol: rtsp, tolerance: [0, 5000], aim: 700}
    - {probe: gap-max, tolerance: [0, 5000]}
    - {probe: disconnects, tolerance: 0}
    # The publisher may reconnect to the restarted node before the standby takes over.
    - {probe: epoch-changes, tolerance: [1, 3]}
    - {probe: recovery-time, tolerance: [0, 10000]}
