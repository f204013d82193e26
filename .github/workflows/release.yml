# Drafts a release and publishes the images when a version tag is pushed. CONTRIBUTING.md describes the secrets.
name: release

on:
  push:
    tags: ["v*"]

permissions: {}

jobs:
  files:
    runs-on: ubuntu-24.04
    # Limit the signing key to this environment, and the environment to version tags.
    environment: release
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Install the tools
        run: |
          sudo apt-get update
          sudo apt-get install -y --no-install-recommends gcc-mingw-w64-x86-64 nasm python3-venv zip
          rustup default "$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)"
      - name: Check that the tag names this version
        run: test "$GITHUB_REF_NAME" = "v$(cargo pkgid --package weft-node | sed 's/.*[#@]//')"
      - name: Build and sign
        env:
          SIGNING_KEY: ${{ secrets.RELEASE_SIGNING_KEY }}
        run: |
          gpg --batch --import <<<"$SIGNING_KEY"
          unset SIGNING_KEY
          deploy/release "$(gpg --list-secret-keys --with-colons | awk -F: '$1 == "fpr" { print $10; exit }')"
      - name: Draft the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "See CHANGELOG.md and docs/start/install.md." dist/*

  image:
    needs: files
    runs-on: ubuntu-24.04
    permissions:
      contents: read
      packages: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      # The variant with ffmpeg runs apt on the other processor.
      - name: Install the emulator
        run: |
          sudo apt-get update
          sudo apt-get install -y --no-install-recommends qemu-user-static
      - name: Build and push the images for both processors
        env:
          TOKEN: ${{ github.token }}
        run: |
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          docker buildx create --use
          image=ghcr.io/${GITHUB_REPOSITORY,,}:${GITHUB_REF_NAME#v}
          build=(docker buildx build --platform "linux/amd64,linux/arm64" --file deploy/Dockerfile --push)
          "${build[@]}" --tag "$image" .
          "${build[@]}" --tag "$image-ffmpeg" --target ffmpeg .
