#!/usr/bin/env bash
# Runs the static checks of `make lint`. It goes on after a failed step and names all failures.
#   lint.sh            all steps
#   lint.sh STEP...    only these
#   lint.sh tools      only install the linters in .cache, and download the Go modules
set -euo pipefail
cd "$(dirname "$0")/.."

steps=(gofmt tidy shellcheck actionlint tags golangci)
golangci_version=2.16.0
actionlint_version=1.7.12
golangci=$PWD/.cache/golangci-lint-$golangci_version/bin/golangci-lint
actionlint=$PWD/.cache/actionlint-$actionlint_version/bin/actionlint
# errcheck, errorlint and shellcheck check only what is newer than this commit.
base=2bc412c10be86af6c80aa894226b3c161dae0641

# With explicit directories git accepts a checkout of another user.
repo() { git --git-dir=.git --work-tree=. "$@"; }

# install_tool PROGRAM VERSION PACKAGE installs a linter at the path PROGRAM, unless it is there.
# conda-forge's build saves compiling the Go package PACKAGE.
install_tool() {
  local program=$1 name=${1##*/} version=$2 package=$3
  if [ ! -x "$program" ] && command -v micromamba >/dev/null; then
    micromamba create --quiet --yes --prefix "${program%/bin/*}" --override-channels --channel conda-forge "$name=$version" || true
  fi
  [ ! -x "$program" ] || return 0
  echo "building $name $version in ${program%/*} (a few minutes the first time)"
  GOBIN=${program%/*} go install "$package@v$version"
}

install_golangci() { install_tool "$golangci" "$golangci_version" github.com/golangci/golangci-lint/v2/cmd/golangci-lint; }

install_actionlint() { install_tool "$actionlint" "$actionlint_version" github.com/rhysd/actionlint/cmd/actionlint; }

# CI runs the other steps at the lowest priority, where a TLS handshake can time out. So this step does the downloads.
step_tools() {
  install_golangci && install_actionlint && go mod download || return
  # tidy also downloads the modules that only the dependencies' tests import. The step tidy reports its result.
  go mod tidy -diff >/dev/null || true
}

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

step_actionlint() { install_actionlint && "$actionlint" .github/workflows/*.yml; }

# compile TAGS PACKAGE... compiles packages and their tests, and links nothing.
compile() { go list -export -test -tags="$1" "${@:2}" >/dev/null; }

# The tests of each build tag must compile on their own. A tag is tried only on the packages that it can change.
step_tags() {
  local tagged
  readarray -t tagged < <(repo grep -lE '^//go:build .*(faults|release)' -- '*.go' | sed -E 's|^(.*)/[^/]*$|./\1/...|' | sort -u)
  compile grpcnotrace "${tagged[@]}" &&
    compile grpcnotrace,faults "${tagged[@]}" &&
    compile grpcnotrace,release "${tagged[@]}"
}

# new_lines prints FILE:LINE for each line that was added or changed since the commit base, and FILE for each untracked file.
# -l0 lifts git's limit on the number of files, beyond which every line of a moved file would count as new.
new_lines() {
  repo ls-files --others --exclude-standard &&
    repo diff --unified=0 --find-renames -l0 --no-color --no-ext-diff --src-prefix=a/ --dst-prefix=b/ "$base" | awk '
      /^\+\+\+ b\// { file = substr($0, 7) }
      /^@@ / {
        count = split(substr($3, 2), hunk, ",") == 2 ? hunk[2] : 1
        for (i = 0; i < count; i++) print file ":" (hunk[1] + i)
      }'
}

# golangci-lint's own --new-from-rev would also hide the findings of govet and staticcheck in old lines.
step_golangci() {
  local findings lines limit
  install_golangci && lines=$(new_lines) || return
  # Rarer garbage collection saves about a third of the processor time. The limit is a third of the machine's memory.
  limit=$(awk '/^MemTotal:/ { print int($2 / 3) "KiB" }' /proc/meminfo)
  findings=$(GOGC=400 GOMEMLIMIT=$limit "$golangci" run --issues-exit-code=0 --show-stats=false \
    --output.text.path=stdout --output.text.colors=false --output.text.print-issued-lines=false ./...) || return
  awk -F : '
    NR == FNR { is_new[$0] = 1; next }
    /\((errcheck|errorlint)\)$/ && !($1 in is_new) && !(($1 ":" $2) in is_new) { next }
    NF { print; failed = 1 }
    END { exit failed }' <(echo "$lines") <(echo "$findings")
}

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
