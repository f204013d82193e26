# Adds an edge on a network of its own, which Docker isolates from the core nodes' network; see docs/cluster/compose.md.
#
# As it would over the internet, the edge dials the core nodes' published ports, and nobody can dial it.
#   WEFT_CORE_HOST   host address on which those ports are published; the default is that of Docker's own bridge,
#                    which only Linux hosts have. site.yml needs no such address.

services:
  # The relay port follows the advertised port.
  a:
    environment: ["WEFT_CLUSTER_ADVERTISE=${WEFT_CORE_HOST:-172.17.0.1}:8700"]
    ports:
      - "${WEFT_CORE_HOST:-172.17.0.1}:8700:8700"
      - "${WEFT_CORE_HOST:-172.17.0.1}:8700:8700/udp"
      - "${WEFT_CORE_HOST:-172.17.0.1}:8701:8701/udp"
  b:
    environment: ["WEFT_CLUSTER_ADVERTISE=${WEFT_CORE_HOST:-172.17.0.1}:9700"]
    ports:
      - "${WEFT_CORE_HOST:-172.17.0.1}:9700:8700"
      - "${WEFT_CORE_HOST:-172.17.0.1}:9700:8700/udp"
      - "${WEFT_CORE_HOST:-172.17.0.1}:9701:8701/udp"
  c:
    environment: ["WEFT_CLUSTER_ADVERTISE=${WEFT_CORE_HOST:-172.17.0.1}:10700"]
    ports:
      - "${WEFT_CORE_HOST:-172.17.0.1}:10700:8700"
      - "${WEFT_CORE_HOST:-172.17.0.1}:10700:8700/udp"
      - "${WEFT_CORE_HOST:-172.17.0.1}:10701:8701/udp"
  d:
    environment: ["WEFT_CLUSTER_ADVERTISE=${WEFT_CORE_HOST:-172.17.0.1}:11700"]
    ports:
      - "${WEFT_CORE_HOST:-172.17.0.1}:11700:8700"
      - "${WEFT_CORE_HOST:-172.17.0.1}:11700:8700/udp"
      - "${WEFT_CORE_HOST:-172.17.0.1}:11701:8701/udp"

  # It needs a join token on its first start, and gets neither the cluster's secret nor a configuration file.
  edge:
    image: ${WEFT_IMAGE:-weft}
    profiles: [edge]
    hostname: edge
    command: [--mode, edge]
    environment: [WEFT_JOIN, WEFT_CLUSTER_ZONE=shop]
    networks: [shop]
    # For the site's own cameras and viewers.
    ports:
      - "${WEFT_BIND:-127.0.0.1}:12554:8554" # RTSP
      - "${WEFT_BIND:-127.0.0.1}:12888:8888" # HLS
    volumes: ["state-edge:/var/lib/weft"]
    restart: unless-stopped
    stop_grace_period: 10s
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    logging:
      driver: json-file
      options: {max-size: 10m, max-file: "3"}

networks:
  shop:

volumes:
  state-edge:
