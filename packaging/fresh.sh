#!/usr/bin/env bash
# Runs `make demo`, `make demo-down` and `make test` where newcomers do: on a Debian with nothing but
# git, make, sudo and Go, by sudo in a user's own clone of HEAD. Go is not in sudo's
# PATH, the clone's name has a space, its user's new files are for nobody else, and during
# the demo gcc finds no headers.
#   fresh.sh [SUITE]     bookworm unless told otherwise
# The mirror of apt, Go and its caches are this machine's. The bare Debian stays in
# .cache; all else is gone afterwards, also when this is interrupted.
set -euo pipefail
cd "$(dirname "$0")/.."
. packaging/machine.sh
suite=${1:-bookworm}

clean() { # clean DIR: once its processes have ended
  for _ in $(seq 100); do
    if groups_clean "${1##*/}" 2>/dev/null && rm -rf --one-file-system "$1" 2>/dev/null; then return 0; fi
    sleep 0.1
  done
  echo "fresh: $1 or its control groups cannot be removed" >&2
  return 1
}

if [ "${2-}" = "" ]; then
  [ "$(id -u)" = 0 ] || { echo "fresh: run it as root" >&2; exit 1; }
  for old in /var/tmp/stellar-fresh-*; do # of one that was killed
    [ ! -d "$old" ] || ! flock -n "$old" true || clean "$old"
  done
  work=$(mktemp -d /var/tmp/stellar-fresh-XXXXXX)
  exec 9<"$work"
  flock 9
  pid=
  trap '[ -z "$pid" ] || kill -KILL "$pid"; clean "$work"' EXIT
  trap 'exit 130' INT TERM HUP
  (
    groups_enter "${work##*/}"
    exec setpriv --pdeathsig KILL unshare --kill-child --mount --pid --fork --ipc --cgroup "$PWD/packaging/fresh.sh" "$suite" "$work"
  ) &
  pid=$! status=0
  wait "$pid" || status=$?
  pid=
  exit "$status"
fi

root=$2/root
mount --make-rprivate /
mount -t proc proc /proc
debian "$root" "$suite" git,make,sudo,ca-certificates "$PWD/.cache/debian-$suite.tar"
home=$root/home/newcomer
checkout="$home/my stellar"

mount --bind "$root" "$root"
mount -t proc proc "$root/proc"
mount -t sysfs sysfs "$root/sys"
groups_mount "$root"
devices "$root"
# The tests of tunnels need TUN, and those of disks FUSE.
for device in /dev/net/tun /dev/fuse; do
  [ -e "$device" ] || continue
  install -D /dev/null "$root$device"
  mount --bind "$device" "$root$device"
done
mount -t tmpfs -o mode=755 tmpfs "$root/run"
mount -t tmpfs -o mode=1777 tmpfs "$root/tmp"
mkdir -p "$root/old" "$root"/{usr/local/go,root/go/pkg/mod,root/.cache/go-build,root/.config/go}
mkdir -p "$(go env GOMODCACHE)" "$(go env GOCACHE)"
mount --bind "$(go env GOROOT)" "$root/usr/local/go"
mount --bind "$(go env GOMODCACHE)" "$root/root/go/pkg/mod"
mount --bind "$(go env GOCACHE)" "$root/root/.cache/go-build"
for v in GOPROXY GOSUMDB GONOSUMDB GONOPROXY GOPRIVATE GOINSECURE; do echo "$v=$(go env $v)"; done >"$root/root/.config/go/env"
cp -L /etc/resolv.conf /etc/hosts "$root/etc/"
cp -r /etc/apt/apt.conf.d "$root/etc/apt/"
cp -L --remove-destination /etc/ssl/certs/ca-certificates.crt "$root/etc/ssl/certs/"
echo force-unsafe-io >"$root/etc/dpkg/dpkg.cfg.d/fresh"

chroot "$root" useradd --create-home --shell /bin/bash newcomer
echo 'newcomer ALL=(ALL:ALL) NOPASSWD: ALL' >"$root/etc/sudoers.d/newcomer"
printf '#!/bin/sh\necho "stdlib.h: No such file or directory" >&2\nexit 1\n' >"$root/usr/local/bin/gcc"
chmod 755 "$root/usr/local/bin/gcc"
(umask 077 && git clone -q . "$checkout")
chown -R --reference="$home" "$checkout"

cd "$root"
pivot_root . old
umount -l /old
# Not exec: the kernel forgets whose end is the end of a process that changes its user.
env -i PATH=/usr/local/bin:/usr/bin:/bin TERM=dumb LANG=C.UTF-8 setpriv --reuid newcomer --regid newcomer --init-groups bash -euc '
  export HOME=/home/newcomer
  umask 077
  cd "$HOME/my stellar"
  type_make() {
    printf "\nnewcomer$ sudo make %s\n" "$1"
    sudo make "$1"
  }
  type_make demo
  type_make demo-down
  sudo rm /usr/local/bin/gcc
  type_make test
  [ -O bin/stellar ] && rm -r bin .cache || { echo "fresh: sudo make left root-owned files in bin or .cache" >&2; exit 1; }
'
exit
