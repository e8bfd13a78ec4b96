# The stages of .ci/run, as parallel jobs. TestWorkflowStages compares the two.
name: CI

on:
  push:
    branches: ["**"]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

jobs:
  stage:
    name: ${{ matrix.stage }}
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        stage: [lint, test, test-rest, test-race]
    env:
      CACHES: GOCACHE,GOMODCACHE,GOLANGCI_LINT_CACHE
    steps:
      - uses: actions/checkout@v6
        with:
          # The upgrade tests and the check of the Go examples need the commits of the releases.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
          # The action would keep one cache for all jobs, which build different things.
          cache: false
      # sudo changes HOME, so the steps name the caches' directories to root.
      - name: Place the caches
        run: |
          mkdir -p ~/caches
          {
            echo "GOCACHE=$HOME/caches/go-build"
            echo "GOMODCACHE=$HOME/caches/go-mod"
            echo "GOLANGCI_LINT_CACHE=$HOME/caches/golangci-lint"
          } >>"$GITHUB_ENV"
      # .cache has the linters and the programs that tests start; the scripts pin their versions. No test result is cached.
      - uses: actions/cache@v5
        with:
          path: |
            ~/caches
            .cache
          key: ${{ matrix.stage }}-${{ hashFiles('go.mod', 'go.sum', 'packaging/*.sh', 'internal/testx/*.sh') }}
      # The runner's Docker stays: only programs that are missing get installed, and kernel modules loaded.
      - if: matrix.stage != 'lint'
        run: sudo "--preserve-env=$CACHES" env "PATH=$PATH" CI=true make ci-deps
      - if: matrix.stage == 'lint'
        run: sudo "--preserve-env=$CACHES" env "PATH=$PATH" CI=true make lint-deps
      - run: sudo "--preserve-env=$CACHES" env "PATH=$PATH" CI=true make ${{ matrix.stage }}
      - name: Let the runner's user save the caches
        run: sudo chown -hR "$(id -u)" ~/caches .cache
