#!/usr/bin/env bash
# Puts a version of Docker Compose 5 among the CLI plugins under DIR/root.
#   fetch-compose.sh DIR VERSION
set -euo pipefail
to=$(realpath -m "${1:?a directory}") compose_version=${2:?a version}

plugin=$to/root/usr/libexec/docker/cli-plugins/docker-compose
[ "$(cat "$to/compose" 2>/dev/null)" != "$compose_version" ] || exit 0
echo "deps: compose $compose_version"
at=$(mktemp -d)
trap 'rm -rf "$at"' EXIT
# conda-forge's build saves some minutes of compiling, but may lag behind the releases.
if command -v micromamba >/dev/null &&
  micromamba create --quiet --yes --prefix "$at/conda" --override-channels --channel conda-forge "docker-compose=$compose_version" >"$at/log" 2>&1; then
  install -D "$at/conda/bin/docker-compose" "$plugin"
else
  # `go install MODULE@VERSION` refuses this module, because its go.mod excludes versions.
  module=github.com/docker/compose/v5@v$compose_version
  export GOFLAGS='' CGO_ENABLED=0
  go -C / mod download "$module"
  go -C "$(go env GOMODCACHE)/$module" build -trimpath -buildvcs=false -ldflags "-s -w -X ${module%@*}/internal.Version=v$compose_version" -o "$plugin" ./cmd
fi
echo "$compose_version" >"$to/compose"
