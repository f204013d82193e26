# Builds Weft on a Mac, and runs the README's first steps.
name: macos

on:
  schedule:
    - cron: "43 3 * * *"
  pull_request:
    paths: ["**/sys/**", Cargo.lock, README.md, tests/manual/first-steps, .github/workflows/macos.yml]
  workflow_dispatch:

permissions: {}

jobs:
  first-steps:
    runs-on: macos-15
    timeout-minutes: 60
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Install the tools
        run: |
          brew install ffmpeg
          rustup default "$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)"
      - run: tests/manual/first-steps
