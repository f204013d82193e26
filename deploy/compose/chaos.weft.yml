# The node configuration for chaos.yml, which also sets the password.
chaos: yes
metrics: yes
authInternalUsers:
  - {user: chaos, permissions: [{action: api}, {action: metrics}]}
  - {user: any, ips: [10.0.0.0/8, 172.16.0.0/12, 192.168.0.0/16], permissions: [{action: publish}, {action: read}]}
cluster:
  bootstrap: {expect: 3, peers: ["a:8700", "b:8700", "c:8700"], secretFile: /run/secrets/cluster_key}
