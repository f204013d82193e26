# Shared by all nodes. Each derives its name and advertised address from its host name.
cluster:
  bootstrap:
    expect: 3
    peers: ["a:8700", "b:8700", "c:8700"]
    secretFile: /run/secrets/cluster_key
