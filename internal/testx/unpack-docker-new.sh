#!/usr/bin/env bash
# Unpacks Docker 28 or later into DIR, from the release that follows Debian 13, and adds compose 5.
#   unpack-docker-new.sh DIR
set -euo pipefail
to=$(realpath -m "${1:?a directory}")
compose_version=5.5.1
"$(dirname "$0")/unpack-debian.sh" "$to" forky docker.io docker-cli

plugin=$to/root/usr/libexec/docker/cli-plugins/docker-compose
[ "$(cat "$to/compose" 2>/dev/null)" != "$compose_version" ] || exit 0
echo "deps: compose $compose_version"
at=$(mktemp -d)
trap 'rm -rf "$at"' EXIT
# conda-forge's build saves some minutes of compiling.
if command -v micromamba >/dev/null &&
  micromamba create --quiet --yes --prefix "$at/conda" --override-channels --channel conda-forge "docker-compose=$compose_version"; then
  install -D "$at/conda/bin/docker-compose" "$plugin"
else
  # `go install MODULE@VERSION` refuses this module, because its go.mod excludes versions.
  module=github.com/docker/compose/v5@v$compose_version
  export GOFLAGS='' CGO_ENABLED=0
  go -C / mod download "$module"
  go -C "$(go env GOMODCACHE)/$module" build -trimpath -buildvcs=false -ldflags '-s -w' -o "$plugin" ./cmd
fi
echo "$compose_version" >"$to/compose"
