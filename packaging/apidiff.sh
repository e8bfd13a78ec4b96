#!/usr/bin/env bash
# Checks the exported Go API of all packages outside internal/ against the latest release,
# and the internal types that this API exposes (CONTRIBUTING.md, "Compatibility").
#   apidiff.sh            check
#   apidiff.sh install    only download what the check needs: apidiff and the release's modules
set -euo pipefail
cd "$(dirname "$0")/.."

# The latest release's API must be intact. That release has passed this check, so it has the names of all earlier ones.
latest=02bc79ecef44037b1959844997c94894cd9ac80f

# Permitted changes, as patterns for apidiff's report.
allowed=(
  # A new RPC adds a method to the generated interfaces.
  -e '^- \./api/stellar/[a-z0-9/]+connect\.\w+(Client|Handler)\.\w+: added$'
  # A new replicated command raises the level.
  -e '^- \./ipam\.Level: value changed from [0-9]+ to [0-9]+$'
)

# Internal packages whose types occur in the exported API and that have moved, as OLD:NEW below
# internal/. Other modules cannot name them, so they are moved in the release's tree as well.
moved=(engine/docker/dockerstate:enginestate/dockerstate)

module=stellar.io/stellar
version=v0.0.0-20261121134650-e1094eeca1b5
cache=$PWD/.cache/apidiff-$version
apidiff=$cache/apidiff

# With explicit directories git accepts a checkout of another user.
repo() { git --git-dir=.git --work-tree=. "$@"; }

repo cat-file -e "$latest^{commit}" 2>/dev/null || {
  echo "apidiff: release commit ${latest:0:8} is missing. Use a git clone; in a shallow one run: git fetch --unshallow" >&2
  exit 1
}

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
[ -x "$apidiff" ] || GOBIN=$cache go install "golang.org/x/exp/cmd/apidiff@$version"

# move_internal applies the list moved to the tree in the current directory.
move_internal() {
  local pair old new
  for pair in "${moved[@]}"; do
    old=internal/${pair%:*} new=internal/${pair#*:}
    [ -d "$old" ] || continue
    mkdir -p "$(dirname "$new")"
    mv "$old" "$new"
    find . -name '*.go' -exec sed -i "s|\"$module/$old\"|\"$module/$new\"|" {} +
  done
}

# unpack COMMIT puts the tree of COMMIT into $tmp/COMMIT, unless it is there.
unpack() {
  [ ! -d "$tmp/$1" ] || return 0
  mkdir "$tmp/$1"
  repo archive "$1" | tar -x -C "$tmp/$1"
  (cd "$tmp/$1" && move_internal)
}

# check_exposed RELEASE FILE fails unless each line of FILE, an output of packaging/exposed, still holds.
check_exposed() {
  local pair script=
  [ -s "$2" ] || {
    echo "apidiff: the list of the internal types of $1 is empty or missing" >&2
    exit 1
  }
  for pair in "${moved[@]}"; do
    script+="s|/internal/${pair%:*}\\.|/internal/${pair#*:}.|g;"
  done
  sed "$script" "$2" >"$tmp/release.exposed"
  if grep -vxFf "$tmp/now.exposed" "$tmp/release.exposed"; then
    echo "apidiff: the API of $1 exposes these members of internal types, which are gone or changed; restore them" >&2
    exit 1
  fi
}

# breaks COMMIT writes the incompatible changes since COMMIT to $tmp/breaks.
breaks() {
  local api
  api=$cache/$1-$(go env GOVERSION)-$(cksum <<<"${moved[*]}" | cut -d' ' -f1).api
  if [ ! -f "$api" ]; then
    unpack "$1"
    (cd "$tmp/$1" && "$apidiff" -m -w "$api.new" "$module")
    mv "$api.new" "$api"
  fi
  # apidiff names each internal package on stderr.
  "$apidiff" -m -incompatible "$api" "$tmp/now.api" >"$tmp/breaks" 2>"$tmp/stderr" || {
    cat "$tmp/stderr" >&2
    exit 1
  }
}

if [ "${1:-}" = install ]; then
  repo archive "$latest" go.mod go.sum | tar -x -C "$tmp"
  go -C "$tmp" mod download
  exit
fi

"$apidiff" -m -w "$tmp/now.api" "$module"

breaks "$latest"
if grep -vE "${allowed[@]}" "$tmp/breaks"; then
  echo "apidiff: these changes break programs written against ${latest:0:8}; keep a renamed name in the package's deprecated.go" >&2
  exit 1
fi

# apidiff compares an internal type only by its name, so packaging/exposed lists the members.
go build -o "$tmp/exposed" ./packaging/exposed
"$tmp/exposed" >"$tmp/now.exposed"
unpack "$latest"
(cd "$tmp/$latest" && "$tmp/exposed") >"$tmp/latest.exposed"
check_exposed "${latest:0:8}" "$tmp/latest.exposed"
