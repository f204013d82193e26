# Keeps each node's recordings in a host folder on another disk; see docs/cluster/compose.md.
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

  # Prepares the folders of stopped nodes: `run --rm move-recordings a b c`.
  move-recordings:
    extends: {file: compose.images.yml, service: busybox}
    profiles: [tools]
    entrypoint: [sh, /move-recordings.sh]
    volumes:
      - ./move-recordings.sh:/move-recordings.sh:ro
      - {type: bind, source: "${RECORDINGS}", target: /disk}
      - state-a:/state/a
      - state-b:/state/b
      - state-c:/state/c
      - state-d:/state/d
