# The node configuration for chaos.yml, which also sets the password.
chaos: yes
metrics: yes
authInternalUsers:
  - {user: chaos, permissions: [{action: api}, {action: metrics}]}
  - {user: any, permissions: [{action: publish}, {action: read}]}
cluster:
  bootstrap: {expect: 3, peers: ["a:8700", "b:8700", "c:8700"], secretFile: /run/secrets/cluster_key}
