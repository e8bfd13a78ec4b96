# The tests that CI leaves out, except those in virtual machines.
name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: nightly-${{ github.ref }}

jobs:
  part:
    name: ${{ matrix.part }}
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    strategy:
      fail-fast: false
      matrix:
        part:
          - test-release
          - reproducible
          - test-fresh SUITE=bookworm
          - test-fresh SUITE=trixie
    steps:
      - uses: actions/checkout@v6
        with:
          # The upgrade tests need the commits of the releases.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
          # These jobs build everything anew, and leave the repository's cache to CI.
          cache: false
      - run: sudo env "PATH=$PATH" CI=true make ${{ matrix.part }}
