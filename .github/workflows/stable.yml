name: Latest Rust

# A new Rust comes every six weeks, so this also runs without a push. A failure does not stop a release.
on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 5 * * 1"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

env:
  RUSTUP_TOOLCHAIN: stable

jobs:
  # The README's commands as a newcomer runs them: no cache, and only the servers that the machine happens to have.
  stable:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - run: cargo fetch --locked
      - name: The README's test command, with a separate folder for the intermediate files
        run: |
          read -ra test_command < <(grep -om1 '^cargo test[^#]*' README.md)
          CARGO_BUILD_BUILD_DIR=$RUNNER_TEMP/build .ci/with-foreign-variables "${test_command[@]}"
      - name: The README's comparison, which also starts the shop
        run: |
          cargo build --locked
          cargo run --locked --bin loadtest -- compare --quick
