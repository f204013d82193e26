kind: Experiment
metadata:
  name: cert-expire
  description: A node restarts with an expired certificate. It gets a new one and rejoins.
method:
  - {action: cert-expire, selector: {except: {role: owner-of(cam)}}, at: 500ms..1500ms, duration: 1s}
verdict:
  expect: pass
  probes:
    - {probe: heal-time, tolerance: [0, 10000], aim: 3000}
    - {probe: disconnects, tolerance: 0}
    - {probe: frames-lost, tolerance: 0}
    - {probe: gap-max, tolerance: [0, 2000]}
    - {probe: recovery-time, tolerance: [0, 10000]}
