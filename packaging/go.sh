#!/usr/bin/env bash
# Finds a Go that can build this checkout and prints how to call it: `go`, or its
# path, since sudo drops what a shell profile adds to PATH. Where there is none it
# says what to type.
#   go.sh          quick and silent
#   go.sh ready    also has an older Go fetch the version that go.mod names
set -euo pipefail
cd "$(dirname "$0")/.."
need=$(sed -n 's/^go \([0-9.]*\).*/\1/p' go.mod)
toolchain_version=$(sed -n 's/^toolchain go//p' go.mod)

least() { [ "$(printf '%s\n' "$1" "$2" | sort -V | head -n 1)" = "$1" ]; } # least VERSION ACTUAL

# Only the home of who typed the command is looked at, behind sudo as well.
home=${HOME:-/root}
[ -z "${SUDO_USER:-}" ] || home=$(getent passwd "$SUDO_USER" | cut -d: -f6)
seen=() fetches=
for go in go /usr/local/go/bin/go "$home"/{go,.local/go,sdk/go*}/bin/go /usr/lib/go-*/bin/go /usr/lib/golang/bin/go /snap/bin/go; do
  at=$(command -v "$go") || continue
  # Outside the checkout: in it an older Go would begin to fetch a newer one.
  { read -r version && read -r toolchain; } < <(cd / && "$go" env GOVERSION GOTOOLCHAIN 2>/dev/null) || continue
  version=$(sed 's/^[^0-9]*\([0-9.]*\).*/\1/' <<<"$version")
  if least "$need" "$version"; then
    echo "$go"
    exit
  elif ! least 1.21 "$version"; then
    seen+=("$at is Go $version.")
  elif [[ $toolchain = local* ]]; then
    seen+=("$at is Go $version. It can fetch Go $toolchain_version, but GOTOOLCHAIN=$toolchain forbids it: add GOTOOLCHAIN=auto to your make command.")
  else
    fetches=${fetches:-$go}
  fi
done

if [ -n "$fetches" ]; then
  # It says itself what it downloads.
  if [ "${1:-}" != ready ] || "$fetches" version >/dev/null; then
    echo "$fetches"
    exit
  fi
  seen+=("$(command -v "$fetches") is older, and could not fetch Go $toolchain_version.")
fi

case $(uname -m) in
  x86_64) arch=amd64 ;;
  aarch64) arch=arm64 ;;
  armv*) arch=armv6l ;;
  *) arch=$(uname -m) ;;
esac
get='wget -qO-'
! command -v curl >/dev/null || get='curl -fsSL'
{
  echo "Stellar is built with Go $need or newer, which is not here."
  [ ${#seen[@]} = 0 ] || printf '  %s\n' "${seen[@]}"
  echo "To install it in /usr/local/go, where it is found, type:"
  [ ! -e /usr/local/go ] || echo "  sudo rm -rf /usr/local/go"
  echo "  $get https://go.dev/dl/go$toolchain_version.linux-$arch.tar.gz | sudo tar -C /usr/local -xz"
} >&2
exit 1
