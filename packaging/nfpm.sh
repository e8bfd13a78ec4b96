#!/usr/bin/env bash
# Prints the path of the pinned nfpm, and builds it the first time. NFPM names another one.
set -euo pipefail
cd "$(dirname "$0")/.."
version=v2.49.1
dir=$PWD/.cache/nfpm-$version

if [ -z "${NFPM:-}" ] && [ ! -x "$dir/nfpm" ]; then
  echo "building nfpm $version in $dir (a minute the first time)" >&2
  GOOS='' GOARCH='' GOBIN=$dir go install "github.com/goreleaser/nfpm/v2/cmd/nfpm@$version"
  # What root makes in another user's checkout belongs to that user.
  [ "$(id -u)" != 0 ] || { chown -h --reference=Makefile .cache && chown -hR --reference=Makefile "$dir"; }
fi
echo "${NFPM:-$dir/nfpm}"
