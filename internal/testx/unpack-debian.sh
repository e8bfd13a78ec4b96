#!/usr/bin/env bash
# Unpacks packages of a Debian release into DIR, unless DIR has them. The release need not be this
# machine's, whose packages and apt lists stay as they are; installing would also start daemons.
#   unpack-debian.sh DIR SUITE PACKAGE...
set -euo pipefail
to=${1:?a directory} suite=${2:?a release of Debian}
shift 2
[ "$(cat "$to/packages" 2>/dev/null)" != "$suite $*" ] || exit 0

echo "deps: $1 of Debian $suite"
at=$(mktemp -d)
trap 'rm -rf "$at"' EXIT
mkdir -p "$at"/{lists,cache/archives}/partial "$at/root/usr"
mirror=$("$(dirname "$0")/debian-mirror.sh")
echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $suite main" >"$at/sources.list"
apt() {
  apt-get -o Dir::Etc::sourcelist="$at/sources.list" -o Dir::Etc::sourceparts=- -o Dir::State::lists="$at/lists" \
    -o Dir::State::status=/dev/null -o Dir::Cache="$at/cache" -o Acquire::Languages=none "$@"
}
(cd "$at" && apt update && apt download "$@") >"$at/log" 2>&1 || { tail -n 20 "$at/log" >&2; exit 1; }
for deb in "$at"/*.deb; do dpkg-deb -x "$deb" "$at/root"; done
# /lib is a link to /usr/lib on the machine.
if [ -d "$at/root/lib" ]; then cp -a "$at/root/lib" "$at/root/usr/" && rm -r "$at/root/lib"; fi
rm -rf "$to"
mkdir -p "$to"
mv "$at/root" "$to/root"
echo "$suite $*" >"$to/packages"
