#!/usr/bin/env bash
# Unpacks systemd-resolved and the system bus's units into DIR, unless DIR has a copy that runs.
# Installing the packages would start services and replace /etc/resolv.conf.
#   unpack-resolved.sh DIR
set -euo pipefail
to=${1:?a directory}

# The programs need the library of the installed systemd, which an upgrade may have replaced.
if "$to/bin/resolvectl" --version >/dev/null 2>&1; then exit 0; fi
echo "deps: systemd-resolved"
at=$(mktemp -d)
trap 'rm -rf "$at"' EXIT
download() {
  # Ubuntu 22.04 has resolved in the package systemd.
  local package=systemd-resolved
  apt-cache show "$package" >/dev/null 2>&1 || package=systemd
  # The archive may have dropped the installed version.
  { apt-get download "$package=$(dpkg-query -W -f '${Version}' systemd)" || apt-get download "$package"; } && apt-get download dbus dbus-system-bus-common
}
{ (cd "$at" && { download || { apt-get update && download; }; }) &&
  for deb in "$at"/*.deb; do dpkg-deb -x "$deb" "$at/root"; done; } >"$at/log" 2>&1 || { tail -n 20 "$at/log" >&2; exit 1; }
rm -rf "$to"
mkdir -p "$to/bin"
mv "$at/root" "$to/root"
for program in systemd-resolved resolvectl; do
  ln -sr "$(find "$to/root" -type f -name "$program" -perm -100 -print -quit)" "$to/bin/$program"
done
