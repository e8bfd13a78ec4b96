#!/bin/sh
# Builds the nerdctl that the tests use, once.
# usage: build-nerdctl.sh DIRECTORY
set -eu
dir=${1:?usage: build-nerdctl.sh DIRECTORY}
version=2.4.2
mkdir -p "$dir"
dir=$(cd "$dir" && pwd)
if [ "$(cat "$dir/.version" 2>/dev/null)" = "$version" ]; then
	exit 0
fi
module=github.com/containerd/nerdctl/v2
echo "building nerdctl $version in $dir (about a minute)"
# `go install MODULE@VERSION` refuses a module with replacements. The only one is for
# nerdctl's own tests, so it is taken out of a copy.
source=$(mktemp -d)
trap 'chmod -R u+w "$source"; rm -rf "$source"' EXIT
cd /
GOFLAGS= go mod download "$module@v$version"
cp -r "$(GOFLAGS= go env GOMODCACHE)/$module@v$version/." "$source"
chmod -R u+w "$source"
cd "$source"
tests=github.com/containerd/nerdctl/mod/tigron
GOFLAGS= go mod edit -dropreplace "$tests" -droprequire "$tests"
GOFLAGS=-mod=mod CGO_ENABLED=0 go build -trimpath -gcflags=all=-dwarf=false -buildvcs=false -ldflags "-s -w -X $module/pkg/version.Version=$version" -o "$dir/nerdctl" ./cmd/nerdctl
echo "$version" >"$dir/.version"
