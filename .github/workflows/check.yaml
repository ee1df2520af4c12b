# Everything that needs neither root nor a cluster. `cargo bed test` adds the trials on real servers.
name: Check

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

env:
  # A newer clippy has new lints, which must not fail an unrelated change.
  RUSTUP_TOOLCHAIN: 1.95.0

jobs:
  rust:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04, macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: rustup toolchain install ${{ env.RUSTUP_TOOLCHAIN }} --profile minimal --component clippy --component rustfmt
      - uses: Swatinem/rust-cache@v2
      - run: cargo clippy --locked --package kubectl-mariadb -- --deny=warnings
      - run: cargo run --locked -- --help
      # The tests run the scripts for pods, which expect the tools of Linux.
      - if: runner.os == 'Linux'
        run: |
          cargo fmt --all --check
          cargo clippy --locked --all-targets -- --deny=warnings
          cargo thorough

  scripts-and-dependencies:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: git ls-files '*.sh' | grep -vxFf tests/bed/unchecked-scripts.txt | xargs shellcheck
      - uses: taiki-e/install-action@v2
        with:
          tool: cargo-deny
      - run: rustup toolchain install ${{ env.RUSTUP_TOOLCHAIN }} --profile minimal
      - run: cargo deny --locked check licenses sources
