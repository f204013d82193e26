# Runs both tiers of tests every night, and checks the advisories. CONTRIBUTING.md describes them.
name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions: {}

jobs:
  all:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    permissions:
      contents: read
    container:
      # Debian has the browsers as ordinary packages.
      image: rust:1.100-trixie
      # The tests create namespaces and start a container engine.
      options: --privileged --shm-size 2g
    env:
      CARGO_INCREMENTAL: "0"
      CARGO_PROFILE_DEV_CODEGEN_UNITS: "1"
      CARGO_PROFILE_DEV_DEBUG: "false"
      WEFT_REQUIRE_DOCKER: "1"
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          fetch-depth: 0
      # The checkout belongs to the runner's user, and the job runs as root. Some tests change HOME, hence --system.
      - run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      # Debian's Python and Node.js are too old.
      - uses: mamba-org/setup-micromamba@v3
        with:
          environment-name: tests
          create-args: python=3.15 nodejs=26
          init-shell: none
      - run: echo "$MAMBA_ROOT_PREFIX/envs/tests/bin" >>"$GITHUB_PATH"
      - run: rustup component add clippy rustfmt
      - run: tests/run all
      # The folders are named after tests, and an artifact's paths may not contain colons.
      - name: Pack the logs of failed and flaky tests
        if: always()
        run: test ! -d target/failed || tar -czf logs.tar.gz target/failed
      - if: always()
        uses: actions/upload-artifact@v7
        with:
          name: logs
          path: logs.tar.gz
          if-no-files-found: ignore

  # A job of its own, so that neither a new advisory nor a failed test hides the other.
  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      # The latest version, because older ones reject advisories in newer formats.
      - run: cargo install --locked cargo-deny
      - run: cargo deny check advisories
