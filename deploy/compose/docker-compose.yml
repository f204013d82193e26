# The nodes. compose.yaml, at the top of the repository, adds the balancer. See docs/cluster/compose.md.
#
# This file has no `name`: installations that were started in this folder find their volumes by the folder's name.
#
# Variables, in the environment or in a .env file:
#   WEFT_BIND    host address on which ports are published; 0.0.0.0 means all. With this file alone, add users first
#   WEFT_HOST    address that browsers use for WebRTC media, whose host and container ports must match
#   WEFT_IMAGE   image to use instead of the one built here
#   WEFT_TARGET  `ffmpeg` builds the image with ffmpeg and a shell
#   WEFT_POOL    number of pool nodes, unless --scale gives one

# The folder, because a container that mounts only weft.yml misses the edits of programs that replace the file.
x-config: &config ./:/etc/weft:ro
x-secret: &secret secret:/run/secrets:ro

x-node: &node
  image: ${WEFT_IMAGE:-weft}
  restart: unless-stopped
  # Sessions are closed within 5 seconds.
  stop_grace_period: 10s
  # A node writes only to its volumes.
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  depends_on:
    secret: {condition: service_completed_successfully}
  # Ready means that the cluster has a quorum; Compose only displays the result. An orchestrator that restarts unhealthy
  # containers must check without --ready, because streams continue without a quorum.
  healthcheck:
    test: ["CMD", "weft", "health", "--ready"]
    interval: 1s
    timeout: 5s
    retries: 3
    start_period: 10s
  logging:
    driver: json-file
    options: {max-size: 10m, max-file: "3"}

services:
  # The host name is both the node's name and the address that peers dial, because container IP addresses can change.
  a:
    <<: *node
    # Builds the image for all nodes.
    build: {context: ../.., dockerfile: deploy/Dockerfile, target: "${WEFT_TARGET:-minimal}"}
    hostname: a
    # A node of a cluster prints the setup link only to a terminal.
    tty: true
    environment: ["WEFT_WEBRTCLOCALUDPADDRESS=:8189", "WEFT_WEBRTCADDITIONALHOSTS=${WEFT_HOST:-127.0.0.1}"]
    ports:
      - "${WEFT_BIND:-127.0.0.1}:8554:8554" # RTSP
      - "${WEFT_BIND:-127.0.0.1}:1935:1935" # RTMP
      - "${WEFT_BIND:-127.0.0.1}:8888:8888" # HLS
      - "${WEFT_BIND:-127.0.0.1}:8889:8889" # WebRTC
      - "${WEFT_BIND:-127.0.0.1}:8189:8189/udp" # WebRTC media
      - "${WEFT_BIND:-127.0.0.1}:8890:8890/udp" # SRT
      - "${WEFT_BIND:-127.0.0.1}:9996:9996" # playback
      - "${WEFT_BIND:-127.0.0.1}:9997:9997" # API
    volumes: [*config, *secret, "state-a:/var/lib/weft"]

  b:
    <<: *node
    hostname: b
    environment: ["WEFT_WEBRTCLOCALUDPADDRESS=:9189", "WEFT_WEBRTCADDITIONALHOSTS=${WEFT_HOST:-127.0.0.1}"]
    ports:
      - "${WEFT_BIND:-127.0.0.1}:9554:8554"
      - "${WEFT_BIND:-127.0.0.1}:2935:1935"
      - "${WEFT_BIND:-127.0.0.1}:9888:8888"
      - "${WEFT_BIND:-127.0.0.1}:9889:8889"
      - "${WEFT_BIND:-127.0.0.1}:9189:9189/udp"
      - "${WEFT_BIND:-127.0.0.1}:9890:8890/udp"
      - "${WEFT_BIND:-127.0.0.1}:10996:9996"
      - "${WEFT_BIND:-127.0.0.1}:10997:9997"
    volumes: [*config, *secret, "state-b:/var/lib/weft"]

  c:
    <<: *node
    hostname: c
    environment: ["WEFT_WEBRTCLOCALUDPADDRESS=:10189", "WEFT_WEBRTCADDITIONALHOSTS=${WEFT_HOST:-127.0.0.1}"]
    ports:
      - "${WEFT_BIND:-127.0.0.1}:10554:8554"
      - "${WEFT_BIND:-127.0.0.1}:3935:1935"
      - "${WEFT_BIND:-127.0.0.1}:10888:8888"
      - "${WEFT_BIND:-127.0.0.1}:10889:8889"
      - "${WEFT_BIND:-127.0.0.1}:10189:10189/udp"
      - "${WEFT_BIND:-127.0.0.1}:10890:8890/udp"
      - "${WEFT_BIND:-127.0.0.1}:11996:9996"
      - "${WEFT_BIND:-127.0.0.1}:11997:9997"
    volumes: [*config, *secret, "state-c:/var/lib/weft"]

  # An optional fourth node (`--profile more`). After `weft cluster rekey` it needs a token to join.
  d:
    <<: *node
    profiles: [more]
    hostname: d
    environment: [WEFT_JOIN, "WEFT_WEBRTCLOCALUDPADDRESS=:11189", "WEFT_WEBRTCADDITIONALHOSTS=${WEFT_HOST:-127.0.0.1}"]
    ports:
      - "${WEFT_BIND:-127.0.0.1}:11554:8554"
      - "${WEFT_BIND:-127.0.0.1}:4935:1935"
      - "${WEFT_BIND:-127.0.0.1}:11888:8888"
      - "${WEFT_BIND:-127.0.0.1}:11889:8889"
      - "${WEFT_BIND:-127.0.0.1}:11189:11189/udp"
      - "${WEFT_BIND:-127.0.0.1}:11890:8890/udp"
      - "${WEFT_BIND:-127.0.0.1}:12996:9996"
      - "${WEFT_BIND:-127.0.0.1}:12997:9997"
    volumes: [*config, *secret, "state-d:/var/lib/weft"]

  # Nodes that only serve viewers, and keep nothing: `up --scale pool=3`. After `weft cluster rekey` they need a token.
  pool:
    <<: *node
    command: [--mode, pool]
    environment: ["WEFT_JOIN=${WEFT_POOL_JOIN:-}"]
    deploy:
      replicas: ${WEFT_POOL:-0}
    # A pool node drains for up to 10 seconds before it leaves.
    stop_grace_period: 20s
    volumes: [*config, *secret]
    tmpfs: ["/var/lib/weft:uid=10554,gid=10554"]

  # Creates the cluster's secret once, and exits. If secrets/cluster.key exists, it is used instead.
  secret:
    image: busybox:1.37
    command:
      - sh
      - -ec
      - |
        if [ -e /etc/weft/secrets/cluster.key ]; then
          cat /etc/weft/secrets/cluster.key >new
        elif [ -s cluster_key ]; then
          exit
        else
          head -c 32 /dev/urandom | base64 >new
        fi
        chmod 444 new
        mv new cluster_key
    working_dir: /secret
    volumes: [*config, "secret:/secret"]
    network_mode: none
    read_only: true
    cap_drop: [ALL]
    # Only its owner on the host may enter the folder `secrets`.
    cap_add: [DAC_OVERRIDE]

# Not named a, b and c, because Compose 2 parses a single letter before a colon as a Windows drive.
volumes:
  state-a:
  state-b:
  state-c:
  state-d:
  secret:
