# Keeps each node's recordings in a host folder on another disk; see README.md.
# These are not named volumes, because Docker would store those on the same disk as the nodes' state.

services:
  a:
    volumes:
      - {type: bind, source: "${RECORDINGS:?name a folder on the disk for recordings}/a", target: /var/lib/weft/recordings}
  b:
    volumes:
      - {type: bind, source: "${RECORDINGS}/b", target: /var/lib/weft/recordings}
  c:
    volumes:
      - {type: bind, source: "${RECORDINGS}/c", target: /var/lib/weft/recordings}
  d:
    volumes:
      - {type: bind, source: "${RECORDINGS}/d", target: /var/lib/weft/recordings}
