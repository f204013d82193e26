# Runs the checks that must pass before a change lands. CONTRIBUTING.md describes them.
name: ci

on:
  pull_request:
  push:
    branches: [main]

# A new push to a pull request cancels its earlier run.
concurrency:
  group: ci-${{ github.event.pull_request.number || github.sha }}
  cancel-in-progress: true

permissions: {}

jobs:
  gate:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    permissions:
      contents: read
    container:
      # Debian has the browsers as ordinary packages.
      image: rust:1.100-trixie
      # The tests create namespaces.
      options: --privileged --shm-size 2g
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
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
      - run: .ci/run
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
