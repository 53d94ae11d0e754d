name: CI

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

env:
  RUSTUP_TOOLCHAIN: "1.100" # `rust-version` in Cargo.toml; a newer clippy may have new warnings, and the checks deny warnings

jobs:
  # Together, these jobs run each stage of .ci/run except `browsers` and `recipes`, which need both Debian and conda.
  # `test` is the thorough run, which contains the tests of `quick` and `safety`.
  # GitHub sets CI, so the script installs the programs that they need, and fails if one is missing.
  check:
    name: .ci/run ${{ matrix.stages }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - stages: lint docs api
          - stages: advisories
          - stages: test machines
          - stages: page examples compare
          - stages: compose backups image
          - stages: kubernetes # with kind
          - stages: openapi your-service oscar clone
          - stages: go
            container: rust:1-bookworm # this stage unpacks packages of Debian
    runs-on: ubuntu-24.04
    container: ${{ matrix.container }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --component clippy,rustfmt
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - uses: Swatinem/rust-cache@v2
        with:
          cache-on-failure: true
          key: ${{ matrix.stages }}
      - name: Let the tests make their own namespaces, for a full disk and for a network
        if: matrix.stages == 'test machines'
        run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - run: .ci/run ${{ matrix.stages }}
        env:
          THOROUGH: "1" # for the slow tests of the page

  # The cargo commands of CONTRIBUTING.md.
  quick:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    env:
      LAST_TICKET_NO_SKIPS: "1"
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --component clippy,rustfmt
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - uses: Swatinem/rust-cache@v2
        with:
          cache-on-failure: true
      - name: Let the tests of a full disk mount a file system in their own namespace
        run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - run: .ci/install test
      - run: cargo fmt --all --check
      - run: cargo clippy --workspace --all-targets -- --deny warnings
      - run: |
          test_command=$(grep -om1 '^cargo test[^#]*' README.md)
          $test_command

  archive:
    if: github.event_name != 'pull_request'
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.os }}
    # An older Ubuntu, because the programs need at least the glibc that they were built with. docs/install.md names its version.
    container: ubuntu:22.04
    timeout-minutes: 120
    steps:
      - name: Install Git, a C compiler and Rust
        run: |
          apt-get update -qq
          DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends build-essential ca-certificates curl git jq perl python3 zsh
          # The checkout belongs to the user of the runner, and the steps run as root.
          git config --system --add safe.directory '*'
          curl --fail --silent --show-error --retry 3 --output /tmp/rustup.sh https://sh.rustup.rs
          sh /tmp/rustup.sh -y --profile minimal --default-toolchain "$RUSTUP_TOOLCHAIN"
          echo "$HOME/.cargo/bin" >>"$GITHUB_PATH"
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: Swatinem/rust-cache@v2
        with:
          cache-on-failure: true
      - run: packaging/archive
      - run: PROGRAMS=target/release .ci/check-install archive
      - uses: actions/upload-artifact@v7
        with:
          name: last-ticket-${{ runner.os }}-${{ runner.arch }}
          path: target/archive/
          if-no-files-found: error

  # We have not tried macOS, so a failure here does not stop the release.
  archive-macos:
    if: github.event_name != 'pull_request'
    runs-on: macos-15
    continue-on-error: true
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - uses: Swatinem/rust-cache@v2
        with:
          cache-on-failure: true
      - run: packaging/archive
      - uses: actions/upload-artifact@v7
        with:
          name: last-ticket-${{ runner.os }}-${{ runner.arch }}
          path: target/archive/
          if-no-files-found: error

  install:
    if: github.event_name != 'pull_request'
    strategy:
      fail-fast: false
      matrix:
        from: [git, packages]
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # cargo cannot install from a shallow clone
          persist-credentials: false
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - run: .ci/install clone
      - run: PROFILE=dev .ci/check-install ${{ matrix.from }}

  # A version tag publishes the image and the archives in this repository, after all checks have passed.
  image:
    if: startsWith(github.ref, 'refs/tags/v')
    needs: [check, quick, archive, install]
    strategy:
      matrix:
        include:
          - { os: ubuntu-24.04, arch: amd64 }
          - { os: ubuntu-24.04-arm, arch: arm64 }
    runs-on: ${{ matrix.os }}
    timeout-minutes: 120
    permissions:
      contents: read
      packages: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: docker/login-action@v4
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - run: packaging/publish image ${{ matrix.arch }}

  release:
    # Waits for the archive for macOS, but does not depend on its result.
    needs: [image, archive-macos]
    if: ${{ !cancelled() && needs.image.result == 'success' }}
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: docker/login-action@v4
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - uses: actions/download-artifact@v8
        with:
          pattern: last-ticket-*
          path: target/archive
          merge-multiple: true
      - run: packaging/publish release amd64 arm64
        env:
          GH_TOKEN: ${{ github.token }}
