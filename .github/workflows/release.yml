name: Release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-24.04
    # The packages need the glibc of the system that builds them, or a newer one.
    container: rust:1.100-bookworm
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: ci/packages/release.sh "$GITHUB_REF_NAME" target/packages
      - uses: actions/upload-artifact@v5
        with:
          name: packages
          path: target/packages
          if-no-files-found: error

  # On another distribution, with systemd.
  check:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v6
        with:
          name: packages
          path: target/packages
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - run: ci/runner.sh
      - run: ci/packages/check.sh --scale 1 --system target/packages

  draft:
    needs: check
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v6
        with:
          name: packages
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "Stoa $GITHUB_REF_NAME" --notes "See [the changelog]($CHANGELOG)." ./*
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
          CHANGELOG: ${{ github.server_url }}/${{ github.repository }}/blob/${{ github.ref_name }}/CHANGELOG.md
