# Lets `weft-chaos` run experiments on the three nodes; see docs/operate/chaos.md. Use a separate Compose project, because a cluster
# reads its users from the file only when it forms.

x-node: &node
  environment: ["WEFT_AUTHINTERNALUSERS_0_PASS=${CHAOS_PASSWORD:?choose a password for the user chaos}"]
  volumes: ["./chaos.weft.yml:/etc/weft/weft.yml:ro"]
  # weft-chaos monitors the nodes itself.
  healthcheck: {interval: 1m}

# The tool connects to the containers' own addresses. Without published ports, this project can run beside another.
services:
  a:
    <<: *node
    ports: !reset []
  b:
    <<: *node
    ports: !reset []
  c:
    <<: *node
    ports: !reset []
