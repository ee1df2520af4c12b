# The main commands on kind, with the official images.
name: Tour

on:
  push:
    branches: [main]
  schedule:
    - cron: "17 4 * * 1"
  workflow_dispatch:

permissions:
  contents: read

env:
  RUSTUP_TOOLCHAIN: 1.95.0

jobs:
  tour:
    strategy:
      fail-fast: false
      matrix:
        images:
          # Each maintained series, and the upgrades between those that Galera allows.
          - --image mariadb:10.11
          - --image mariadb:11.4
          - --image mariadb:11.8
          - --image mariadb:12.3
          - --from mariadb:10.6 --image mariadb:10.11
          - --from mariadb:10.11 --image mariadb:11.4
          - --from mariadb:11.4 --image mariadb:11.8
          # 12.3.3 lacks the Galera protocol of 11.8.10.
          - --from mariadb:11.8.9 --image mariadb:12.3
          - --image mariadb:latest
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: rustup toolchain install ${{ env.RUSTUP_TOOLCHAIN }} --profile minimal
      - uses: Swatinem/rust-cache@v2
      - uses: helm/kind-action@v1
        with:
          cluster_name: tour
      - run: cargo tour --context kind-tour ${{ matrix.images }}
