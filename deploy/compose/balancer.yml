# HAProxy in front of the nodes. It has a fixed address, so that the nodes can trust it alone to name their clients.
#   WEFT_SUBNET    the first three numbers of the containers' addresses; change it if they are in use on your network
#   WEFT_PLAYBACK  `no` stops serving recordings

x-address: &address ${WEFT_SUBNET:-10.187.54}.254

x-balanced: &balanced
  WEFT_APITRUSTEDPROXIES: *address
  WEFT_HLSTRUSTEDPROXIES: *address
  WEFT_PLAYBACKTRUSTEDPROXIES: *address
  WEFT_WEBRTCTRUSTEDPROXIES: *address
  WEFT_CLIENTADDRESSHEADER: X-Forwarded-For
  WEFT_RTMPTRUSTEDPROXIES: *address
  WEFT_RTMPPROXYHEADER: required
  WEFT_RTSPTRUSTEDPROXIES: *address
  WEFT_RTSPPROXYHEADER: required
  # UDP does not pass the balancer, and players would try it first.
  WEFT_RTSPTRANSPORTS: tcp
  WEFT_PLAYBACK: ${WEFT_PLAYBACK:-yes}

# The balancer finds the nodes by these names.
x-core: &core
  environment: *balanced
  networks: {default: {aliases: [core-nodes, all-nodes]}}

services:
  a: *core
  b: *core
  c: *core
  d: *core
  pool:
    environment: *balanced
    networks: {default: {aliases: [all-nodes]}}

  # Ends the default anonymous access if WEFT_BIND is not loopback, and exits.
  require-login:
    extends: {file: compose.images.yml, service: busybox}
    command: [sh, /require-login.sh, "${WEFT_BIND:-127.0.0.1}"]
    depends_on: [a, b, c]
    volumes: ["./require-login.sh:/require-login.sh:ro", "state-a:/state/a:ro", "state-b:/state/b:ro", "state-c:/state/c:ro"]
    read_only: true
    cap_drop: [ALL]
    # To read the nodes' API tokens.
    cap_add: [DAC_OVERRIDE]

  balancer:
    extends: {file: compose.images.yml, service: haproxy}
    depends_on:
      require-login: {condition: service_completed_successfully}
    # Its log would hide the setup link. `docker compose logs balancer` shows it.
    attach: false
    networks: {default: {ipv4_address: *address}}
    ports:
      - "${WEFT_BIND:-127.0.0.1}:7554:8554" # RTSP
      - "${WEFT_BIND:-127.0.0.1}:7935:1935" # RTMP
      - "${WEFT_BIND:-127.0.0.1}:6554:18554" # RTSP, only for viewers
      - "${WEFT_BIND:-127.0.0.1}:6935:11935" # RTMP, only for viewers
      - "${WEFT_BIND:-127.0.0.1}:7888:8888" # HLS
      - "${WEFT_BIND:-127.0.0.1}:7889:8889" # WebRTC
      - "${WEFT_BIND:-127.0.0.1}:7996:9996" # playback
      - "${WEFT_BIND:-127.0.0.1}:7997:9997" # console and API
    environment: {WEFT_COMPOSE: "yes"}
    volumes: ["../haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro"]
    healthcheck:
      # -Y off, because BusyBox ignores no_proxy.
      test: [CMD, wget, -Y, "off", -q, -O, /dev/null, "http://127.0.0.1:9997/ready"]
      interval: 2s
      start_period: 30s
    restart: unless-stopped
    # The image's own signal waits until all streams have ended.
    stop_signal: SIGTERM
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    logging:
      driver: json-file
      options: {max-size: 10m, max-file: "3"}

networks:
  default:
    ipam:
      config:
        - {subnet: "${WEFT_SUBNET:-10.187.54}.0/24", ip_range: "${WEFT_SUBNET:-10.187.54}.0/25"}
