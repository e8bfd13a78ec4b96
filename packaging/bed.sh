#!/usr/bin/env bash
# Boots systemd as PID 1 of a machine of its own: an overlay over this machine's
# files, with namespaces for processes, mounts, network, names and cgroups. What
# is installed and started in there is gone when it ends; the machine outside is
# not touched. It runs in the foreground and ends, with all that is in it, when
# it is killed.
#   bed.sh DIR    DIR: empty, holds the overlay; DIR/root is the machine's root
#   bed.sh clean NAME    removes what cgroups a bed has left
#   bed.sh debian DIR    makes a fresh Debian with systemd, containerd and sshd in DIR
# BED_ROOT names such a Debian to use instead of this machine's files. BED_MOUNTS lists directories
# of this machine to mount in it, one SOURCE:TARGET a line. With BED_NO_SYSTEMD, PID 1 only reaps processes.
# BED_DISK names a directory on a tmpfs that keeps the machine's files, so that a later bed boots from them.
set -euo pipefail
. "$(dirname "$0")/machine.sh"

if [ "${1-}" = clean ]; then
  groups_clean "$2"
  exit
fi

if [ "${1-}" = debian ]; then
  debian "$2" bookworm systemd,containerd,runc,iproute2,nftables,iptables,procps,openssh-server,sudo,git,make,rpm \
    "$(realpath "$(dirname "$0")/..")/.cache/debian-bed.tar"
  exit
fi

# A group of its own in each hierarchy, which the namespace makes the root.
if [ "${2-}" = "" ]; then
  groups_enter "$(basename "$1")"
  exec unshare --kill-child --mount --pid --fork --uts --ipc --net --cgroup "$0" "$1" inside
fi

mount --make-rprivate /
mount -t tmpfs -o mode=755 tmpfs "$1"
disk=${BED_DISK:-$1}
first_boot=
[ -e "$disk/upper" ] || first_boot=1
mkdir -p "$disk"/{upper,work,containerd} "$1/root"
mount -t overlay overlay -o "lowerdir=${BED_ROOT:-/},upperdir=$disk/upper,workdir=$disk/work" "$1/root"
cd "$1/root"
mount -t proc proc proc
# The kernel's settings are everybody's, those of the network this machine's own.
mount --bind proc/sys proc/sys
mount -o remount,ro,bind proc/sys
mount --bind proc/sys/net proc/sys/net
mount -o remount,rw,bind proc/sys/net
mount -t sysfs -o ro sysfs sys
groups_mount .
devices .
mount -t tmpfs -o mode=755 tmpfs run
mount -t tmpfs -o mode=1777 tmpfs tmp
# containerd makes overlays of its own, for which this one is no place.
mkdir -p var/lib/containerd etc/systemd/system var/lib/stellar-bed
mount --bind "$disk/containerd" var/lib/containerd
# What this machine has of its own, for the tests to list.
mkdir -p var/lib/stellar-bed/changed
mount --bind "$disk/upper" var/lib/stellar-bed/changed
while IFS=: read -r source target; do
  [ -z "$source" ] || { mkdir -p "./$target" && mount --bind "$source" "./$target"; }
done <<<"${BED_MOUNTS-}"
if [ -n "$first_boot" ] && [ -n "${BED_ROOT-}" ]; then
  tr -d - </proc/sys/kernel/random/uuid >etc/machine-id
  echo bed >etc/hostname
fi
[ -z "$first_boot" ] || rm -rf var/lib/stellar etc/stellar usr/sbin/policy-rc.d
# Nothing starts by itself but what a test installs.
cat >etc/systemd/system/bed.target <<'END'
[Unit]
DefaultDependencies=no
END
mkdir run/lock old
pivot_root . old
umount -l /old
rmdir /old
hostname bed
ip link set lo up
[ -z "${BED_NO_SYSTEMD-}" ] || exec sh -c 'sleep infinity & wait'
exec env -i container=bed PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin \
  /lib/systemd/systemd --system --unit=bed.target --log-target=console --show-status=no
