# The base of the services that give another container a login. They mount a volume for its password at /login.

services:
  add-user:
    extends: {file: compose.images.yml, service: busybox}
    entrypoint: [sh, /add-user.sh]
    volumes: ["./add-user.sh:/add-user.sh:ro", "state-a:/state:ro"]
    read_only: true
    cap_drop: [ALL]
    # To read the API token of node a.
    cap_add: [DAC_OVERRIDE]
