# ../weft.yml with metrics.
cluster:
  bootstrap:
    expect: 3
    peers: ["a:8700", "b:8700", "c:8700"]
    secretFile: /run/secrets/cluster_key

metrics: yes
metricsPerSession: no
authInternalUsers:
  # The metrics port is not published, so only this machine and the project's containers reach it.
  - {user: any, permissions: [{action: publish}, {action: read}, {action: metrics}]}
  - {user: any, ips: ['127.0.0.1', '::1'], permissions: [{action: api}]}
