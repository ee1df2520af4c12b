# Publishes the release of a tag, as release/README.md describes.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

env:
  RUSTUP_TOOLCHAIN: 1.95.0

jobs:
  build:
    # Only macOS can link for macOS. zig links for the other systems.
    runs-on: macos-latest
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Install Rust, zig and cargo-zigbuild
        run: |
          rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
          rustup target add {x86_64,aarch64}-{unknown-linux-musl,apple-darwin} x86_64-pc-windows-gnu aarch64-pc-windows-gnullvm
          python3 -m venv "$RUNNER_TEMP/zig"
          "$RUNNER_TEMP/zig/bin/pip" install cargo-zigbuild ziglang
          echo "$RUNNER_TEMP/zig/bin" >> "$GITHUB_PATH"
      - run: cargo archive --tag "$GITHUB_REF_NAME" --homepage "$PROJECT" --url "$PROJECT/releases/download"
        env:
          PROJECT: ${{ github.server_url }}/${{ github.repository }}
      - uses: actions/upload-artifact@v7
        with:
          name: archives
          path: target/archives
          if-no-files-found: error

  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
      id-token: write
      attestations: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: archives
          path: archives
      - uses: actions/attest@v4
        with:
          subject-path: archives/*
      - run: gh release create "$GITHUB_REF_NAME" archives/* --verify-tag --notes "Before you upgrade, read $CHANGELOG"
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
          CHANGELOG: ${{ github.server_url }}/${{ github.repository }}/blob/${{ github.ref_name }}/CHANGELOG.md

  krew-index:
    needs: publish
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: archives
          path: archives
      - name: Commit the manifest to the default branch of the index
        env:
          GH_TOKEN: ${{ secrets.KREW_INDEX_TOKEN || github.token }}
          INDEX: ${{ vars.KREW_INDEX || github.repository }}
        run: |
          gh auth setup-git
          gh repo clone "$INDEX" index -- --depth=1
          install -D --mode=644 archives/mariadb.yaml index/plugins/mariadb.yaml
          cd index
          git config user.name "$GITHUB_ACTOR"
          git config user.email "$GITHUB_ACTOR_ID+$GITHUB_ACTOR@users.noreply.github.com"
          git add plugins
          git diff --cached --quiet || git commit --message "Update mariadb to $GITHUB_REF_NAME"
          git push
