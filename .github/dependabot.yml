# Proposes updates once a month, in few pull requests. CONTRIBUTING.md says what is left to review by hand.
version: 2

updates:
  - package-ecosystem: cargo
    # One entry, so that a pull request changes all lock files together.
    directories: [/, /proto/fuzz, /node/media/fuzz, /tests/kit/cameras/oxvif]
    schedule: {interval: monthly}
    # Most faulty or malicious releases are withdrawn within days.
    cooldown: {default-days: 7}
    groups:
      # An update of consensus needs new measurements of the elections.
      openraft: {patterns: [openraft*]}
      compatible-crates: {update-types: [minor, patch]}
      breaking-crates: {update-types: [major]}
    ignore:
      # Codecs whose diffs are read before a pin moves.
      - dependency-name: nanomp3-core
      - dependency-name: opuscule
      - dependency-name: oxideav-adpcm
      - dependency-name: rusty_aac
      - dependency-name: rusty_h264-decoder
      - dependency-name: rusty_h265
      - dependency-name: syom
      - dependency-name: unsafe-libopus
      # It is finished, and defines the bytes between nodes.
      - dependency-name: bincode
      # Media over QUIC, whose crates must move together.
      - dependency-name: hang
      - dependency-name: moq-loc
      - dependency-name: moq-msf
      - dependency-name: moq-net
      - dependency-name: web-transport-quinn

  - package-ecosystem: github-actions
    directories: [/]
    schedule: {interval: monthly}
    cooldown: {default-days: 7}
    groups:
      actions: {patterns: ["*"]}

  - package-ecosystem: docker
    directories: [/deploy]
    schedule: {interval: monthly}

  - package-ecosystem: docker-compose
    directories: [/deploy/compose]
    schedule: {interval: monthly}
    groups:
      compose-images: {patterns: ["*"]}

  - package-ecosystem: npm
    directories: [/tests/browser]
    schedule: {interval: monthly}
    cooldown: {default-days: 7}
    groups:
      browser-tests: {patterns: ["*"]}
