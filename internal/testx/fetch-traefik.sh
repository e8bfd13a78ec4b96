#!/usr/bin/env bash
# Puts Traefik, which Debian lacks, at DIR/root/usr/bin/traefik. It takes the program from PATH, or from conda-forge if
# micromamba is installed, or from Traefik's image if Docker runs.
#   fetch-traefik.sh DIR [VERSION]   with VERSION, it ignores PATH
set -euo pipefail
to=${1:?a directory}/root/usr/bin/traefik version=${2:-3.7}
[ ! -x "$to" ] || exit 0

echo "deps: Traefik $version"
at=$(mktemp -d)
trap 'rm -rf "$at"' EXIT
if [ $# = 1 ] && command -v traefik >/dev/null; then
  program=$(command -v traefik)
elif command -v micromamba >/dev/null; then
  program=$at/env/bin/traefik
  micromamba create -y -p "$at/env" --override-channels -c conda-forge "traefik=$version" >"$at/log" 2>&1 || { tail -n 20 "$at/log" >&2; exit 1; }
elif docker info >/dev/null 2>&1; then
  program=$at/traefik
  docker run --rm --network none --entrypoint cat "traefik:v$version" /usr/local/bin/traefik >"$program"
else
  echo "deps: the tests with Traefik will skip; to run them, install traefik or micromamba in /usr/local/bin, or start Docker" >&2
  exit 0
fi
install -D "$program" "$to.new"
mv "$to.new" "$to"
