# The stream `demo` (`--profile demo`). One encoder publishes it to node a in colour, and a standby to node b in grey.

x-encoder: &encoder
  image: ${WEFT_DEMO_IMAGE:-weft:ffmpeg}
  profiles: [demo]
  entrypoint: [sh, /demo.sh]
  depends_on:
    demo-user: {condition: service_completed_successfully}
  volumes: ["./demo.sh:/demo.sh:ro", "demo-login:/login:ro"]
  # The image's volume and health check are meant for a node. In Compose 2, `up --wait` fails if the check is disabled.
  tmpfs: [/var/lib/weft]
  healthcheck: {test: [CMD-SHELL, "true"], interval: 5s}
  stop_signal: SIGKILL
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

services:
  demo:
    <<: *encoder
    build: {context: ../.., dockerfile: deploy/Dockerfile, target: ffmpeg}
    command: ["a:8554/demo", "1"]

  demo-standby:
    <<: *encoder
    command: ["b:8554/demo?standby=1", "0"]

  # An RTSP camera with numbered frames, at rtsp://camera:8554/live (`--profile camera`).
  camera:
    <<: *encoder
    profiles: [camera]
    build: {context: ../.., dockerfile: deploy/Dockerfile, target: ffmpeg}
    depends_on: {}
    entrypoint: [weft, --set, "paths.live.runOnInit=sh /camera.sh send rtsp://127.0.0.1:8554/live"]
    volumes: ["./camera.sh:/camera.sh:ro"]
    tmpfs: ["/var/lib/weft:uid=10554,gid=10554"]

  # The encoders log in, because the setup form ends anonymous publishing.
  demo-user:
    extends: {file: add-user.yml, service: add-user}
    profiles: [demo]
    command: [compose-demo, '{"action": "publish", "path": "demo"}']
    depends_on: [a, b, c]
    volumes: ["demo-login:/login"]

volumes:
  demo-login:
