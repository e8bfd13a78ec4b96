#!/usr/bin/env bash
# Runs the static checks of `make lint`. It goes on after a failed step and names all failures.
#   lint.sh            all steps
#   lint.sh STEP...    only these
set -euo pipefail
cd "$(dirname "$0")/.."

steps=(gofmt tidy shellcheck actionlint vet staticcheck golangci apidiff)
golangci_version=2.12.2
actionlint_version=1.7.12
# golangci-lint and shellcheck check only what is newer than this commit.
base=$(sed -n 's/^ *new-from-rev: *//p' .golangci.yml)

# With explicit directories git accepts a checkout of another user.
repo() { git --git-dir=.git --work-tree=. "$@"; }

step_gofmt() {
  local file files=() unformatted
  while IFS= read -r -d '' file; do
    [ ! -f "$file" ] || files+=("$file")
  done < <(repo ls-files -z --cached --others --exclude-standard '*.go')
  unformatted=$(gofmt -l "${files[@]}") || return
  [ -z "$unformatted" ] || {
    printf 'run gofmt -w on:\n%s\n' "$unformatted" >&2
    return 1
  }
}

step_tidy() { go mod tidy -diff; }

step_shellcheck() {
  local file scripts=()
  while IFS= read -r -d '' file; do
    [ -f "$file" ] || continue
    if [[ $file = *.sh ]] || grep -qaE '^#!.*[/ ](ba|da)?sh( |$)' <(head -n 1 "$file"); then
      scripts+=("$file")
    fi
  done < <(
    repo diff -z --name-only --no-renames --diff-filter=A "$base"
    repo ls-files -z --others --exclude-standard
  )
  command -v shellcheck >/dev/null || {
    echo "shellcheck is missing: sudo make deps" >&2
    return 1
  }
  [ ${#scripts[@]} = 0 ] || shellcheck "${scripts[@]}"
}

step_actionlint() {
  local dir=$PWD/.cache/actionlint-$actionlint_version
  [ -x "$dir/actionlint" ] || GOBIN=$dir go install "github.com/rhysd/actionlint/cmd/actionlint@v$actionlint_version" || return
  "$dir/actionlint" .github/workflows/*.yml
}

# Each tier of tests must compile on its own. A tag is tried only on the packages that it can change.
step_vet() {
  local tiered
  readarray -t tiered < <(repo grep -lE '^//go:build .*(faults|release)' -- '*.go' | sed -E 's|^(.*)/[^/]*$|./\1/...|' | sort -u)
  go vet -tags=hashicorpmetrics,grpcnotrace,release ./... &&
    go vet -tags=hashicorpmetrics,grpcnotrace,faults "${tiered[@]}" &&
    go vet -tags=hashicorpmetrics,grpcnotrace "${tiered[@]}" &&
    go vet -tags= ./raftstore/telemetry
}

step_staticcheck() { go tool staticcheck -tags=hashicorpmetrics,grpcnotrace,release ./...; }

step_golangci() {
  local dir=$PWD/.cache/golangci-lint-$golangci_version
  # conda-forge's build saves some minutes of compiling.
  if [ ! -x "$dir/bin/golangci-lint" ] && command -v micromamba >/dev/null; then
    micromamba create --quiet --yes --prefix "$dir" --override-channels --channel conda-forge "golangci-lint=$golangci_version" || true
  fi
  if [ ! -x "$dir/bin/golangci-lint" ]; then
    echo "building golangci-lint $golangci_version in $dir (a few minutes the first time)"
    GOBIN=$dir/bin nice go install "github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v$golangci_version" || return
  fi
  GIT_DIR=$PWD/.git GIT_WORK_TREE=$PWD "$dir/bin/golangci-lint" run ./...
}

step_apidiff() { packaging/apidiff.sh; }

for step; do
  declare -F "step_$step" >/dev/null || {
    echo "lint: unknown step $step; the steps are: ${steps[*]}" >&2
    exit 2
  }
done
[ $# = 0 ] || steps=("$@")

repo cat-file -e "$base^{commit}" 2>/dev/null || {
  echo "lint: release commit ${base:0:7} is missing. Use a git clone; in a shallow one run: git fetch --unshallow" >&2
  exit 1
}

failed=()
for step in "${steps[@]}"; do
  echo "lint: $step"
  start=$SECONDS result=ok
  "step_$step" || {
    result=FAILED
    failed+=("$step")
  }
  echo "lint: $step $result in $((SECONDS - start)) s"
done
[ ${#failed[@]} = 0 ] || {
  echo "lint: failed: ${failed[*]}" >&2
  exit 1
}
