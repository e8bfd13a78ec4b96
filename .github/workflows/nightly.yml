# The parts of `make test-nightly`, as parallel jobs. TestNightlyParts compares the two.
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
    # GitHub ends a job after six hours. If a part of test-long comes close to that, add a shard.
    timeout-minutes: 350
    strategy:
      fail-fast: false
      matrix:
        part:
          - test-race-packages
          - test-race
          - test-containerds
          - test-long SHARD=1/6
          - test-long SHARD=2/6
          - test-long SHARD=3/6
          - test-long SHARD=4/6
          - test-long SHARD=5/6
          - test-long SHARD=6/6
          - test-fresh SUITE=bookworm
          - test-fresh SUITE=trixie
          - test-mutations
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
