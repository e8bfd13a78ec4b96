#!/usr/bin/env bash
# Installs what a fresh Debian or Ubuntu lacks for building, demo and tests, and
# says so. What is there already is left alone; a second run does nothing.
#   deps.sh          what any test needs, with a build of containerd 2
#   deps.sh test     what `make test` needs: Debian's packages and Traefik
#   deps.sh ci       what `make test-rest` and `make test-race` need; builds nerdctl and CNI's plugins, unpacks containerd 1.7 and Docker 28, and loads kernel modules
#   deps.sh lint     what `make lint` needs
#   deps.sh demo     only what the demo needs
#   deps.sh fresh    what creates a fresh Debian for `make test-fresh`
#   deps.sh bench    what the benchmark needs
#   deps.sh docs     what makes a site of the documentation
#   deps.sh kernels  what the tests on other kernels need
set -euo pipefail
cd "$(dirname "$0")/.."
# A user's own umask would hide from others what is installed.
umask 022

# command or file → Debian package. What is built in Go needs no compiler but Go's;
# only tests do, for the race detector.
declare -A needs=(
  [containerd]=containerd [ctr]=containerd [runc]=runc [nft]=nftables [ip]=iproute2 [nsenter]=util-linux [busybox]=busybox-static
)
what=${1:-all}
case "$what" in
  test | ci | kernels | all) needs+=([gotestsum]=gotestsum [gcc]=gcc [/usr/include/stdlib.h]=libc6-dev [iptables]=iptables [ping]=iputils-ping [conntrack]=conntrack
    [setpriv]=util-linux [unshare]=util-linux [ps]=procps [musl-gcc]=musl-tools [/usr/lib/cni/host-local]=containernetworking-plugins
    [systemd-analyze]=systemd [dbus-daemon]=dbus-daemon [dnsmasq]=dnsmasq-base [ssh]=openssh-client [curl]=curl [wget]=wget
    [/usr/bin/python3]=python3 [openssl]=openssl
    [/usr/lib/python3/dist-packages/dbus]=python3-dbus [/usr/lib/python3/dist-packages/gi]=python3-gi
    [/usr/share/keyrings/debian-archive-keyring.gpg]=debian-archive-keyring) ;;&
  ci | all) needs+=([git]=git [nginx]=nginx [redis-server]=redis-server [/usr/lib/postgresql]=postgresql) ;;&
  all) needs+=([crun]=crun [clang]=clang [llvm-strip]=llvm [/usr/include/bpf/bpf_helpers.h]=libbpf-dev [protoc]=protobuf-compiler [/usr/include/google/protobuf/timestamp.proto]=libprotobuf-dev
    [lintian]=lintian [haproxy]=haproxy [caddy]=caddy [socat]=socat [bird]=bird2 [vtysh]=frr [udevadm]=udev
    [ansible-playbook]=ansible-core [/usr/lib/python3/dist-packages/apt]=python3-apt [xz]=xz-utils
    [chromium]=chromium [debootstrap]=debootstrap [/usr/share/bash-completion/bash_completion]=bash-completion) ;;
  lint) needs=([shellcheck]=shellcheck [curl]=curl) ;;
  bench) needs+=([git]=git [conntrack]=conntrack [iptables]=iptables [ping]=iputils-ping [dnsperf]=dnsperf [ssh]=openssh-client [/usr/lib/cni/host-local]=containernetworking-plugins) ;;
  fresh) needs=([git]=git [debootstrap]=debootstrap [/usr/share/keyrings/debian-archive-keyring.gpg]=debian-archive-keyring) ;;
  docs) needs=([mkdocs]=mkdocs) ;;
  kernels) needs+=([qemu-system-x86_64]=qemu-system-x86 [qemu-system-aarch64]=qemu-system-arm [cpio]=cpio [depmod]=kmod [xz]=xz-utils) ;;
  test | ci | demo) ;;
  *) echo "deps: unknown set $what; use all, test, ci, lint, demo, fresh, bench, docs or kernels" >&2; exit 2 ;;
esac

missing=()
for it in "${!needs[@]}"; do
  case "$it" in
    /*) [ -e "$it" ] ;;
    *) PATH="$PATH:/usr/sbin:/sbin" command -v "$it" >/dev/null ;;
  esac || missing+=("${needs[$it]}")
done
if [ "${#missing[@]}" -gt 0 ]; then
  readarray -t missing < <(printf '%s\n' "${missing[@]}" | sort -u)
  command -v apt-get >/dev/null || { echo "deps: apt-get is missing; install these packages by hand: ${missing[*]}" >&2; exit 1; }
  [ "$(id -u)" = 0 ] || { echo "deps: these packages are missing; type: sudo apt-get install --no-install-recommends ${missing[*]}" >&2; exit 1; }
  echo "deps: installing ${missing[*]} (a minute or two)"
  # Ubuntu's needrestart would restart services, Docker's containerd among them.
  export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1
  log=$(mktemp)
  # A package may want to start its service; tests and demo start their own.
  policy=
  if [ ! -e /usr/sbin/policy-rc.d ]; then
    printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d && chmod 755 /usr/sbin/policy-rc.d && policy=ours
  fi
  trap '[ -z "$policy" ] || rm -f /usr/sbin/policy-rc.d' EXIT
  # A source that cannot be read may not be needed. Another installation may be under
  # way, on a new machine often its own updates. Debian's containerd and runc conflict with
  # Docker's containerd.io, so apt may remove nothing. A configuration file that exists stays, without a question.
  if ! { apt-get update || true; apt-get -o DPkg::Lock::Timeout=600 -o DPkg::Options::=--force-confold install -y --no-remove --no-install-recommends "${missing[@]}"; } >"$log" 2>&1; then
    tail -n 20 "$log" >&2
    echo "deps: apt-get failed, see above; fix that and repeat your command" >&2
    exit 1
  fi
  rm -f "$log"
  # Tests call these programs. Nobody wants their servers at the next boot for that.
  for package in haproxy caddy nginx redis-server postgresql bird2 frr; do
    [[ " ${missing[*]} " != *" $package "* ]] || systemctl disable -q "${package%2}" 2>/dev/null || true
  done
fi

[[ $what = all || $what = test || $what = ci || $what = bench || $what = kernels ]] || exit 0
# What root makes in another user's checkout belongs to that user.
mkdir -p .cache
trap '[ -z "${policy:-}" ] || rm -f /usr/sbin/policy-rc.d; [ -O Makefile ] || chown -hR --reference=Makefile .cache' EXIT
go=$(./packaging/go.sh ready)
[ "$go" = go ] || PATH=${go%/*}:$PATH
if [[ $what != bench && $what != kernels ]]; then
  ./internal/testx/unpack-resolved.sh .cache/systemd-resolved
  # Installed, these would filter this machine's packets.
  ./internal/testx/unpack-debian.sh .cache/firewalls bookworm ufw firewalld python3-firewall python3-nftables netfilter-persistent iptables-persistent
  ./internal/testx/unpack-debian.sh .cache/firewalld2 trixie firewalld python3-firewall
fi
# Debian 12's Docker has no `docker compose`.
./internal/testx/unpack-debian.sh .cache/docker trixie docker.io docker-cli docker-compose
[ "$what" != kernels ] || exit 0
./internal/testx/unpack-sshd.sh .cache/sshd
./internal/testx/fetch-traefik.sh .cache/traefik
[ "$what" != test ] || exit 0

# So that no distribution's older CNI plugins are what ours are compared with.
./internal/testx/build-cni.sh .cache/cni-1.9.1
# `make test-release` and the benchmarks also run on a containerd 2.x, which Debian 12 lacks.
[ "$what" = ci ] || ./internal/testx/build-containerd.sh .cache/containerd-2.4.2
./internal/testx/build-nerdctl.sh .cache/nerdctl-2.4.2
./internal/testx/unpack-docker-new.sh .cache/newdocker
if [ "$what" = bench ]; then
  # What the DNS server is compared with.
  ./internal/testx/build-coredns.sh .cache/coredns
  exit 0
fi

./packaging/modules.sh
./internal/testx/fetch-traefik.sh .cache/traefik2 2.11

# In CI, nerdctl runs on this containerd, because Debian 12's lacks most restart policies.
./internal/testx/unpack-debian.sh .cache/containerd-1.7 trixie containerd

[ "$what" = all ] || exit 0

# The latest compose, for its `jobs`.
./internal/testx/fetch-compose.sh .cache/newcompose 5.8.1

# Debian 13's podman has no CNI.
./internal/testx/unpack-debian.sh .cache/podman bookworm podman conmon golang-github-containers-common \
  libassuan0 libdevmapper1.02.1 libgpgme11 libsubid4

# OpenRC is only unpacked, because installing it would replace this machine's service manager.
./internal/testx/unpack-debian.sh .cache/openrc bookworm openrc libeinfo1 librc1

# The guide for clustered programs runs etcd. Debian 12's version 3.4 fails at discovery without SRV records for TLS.
./internal/testx/unpack-debian.sh .cache/etcd3 trixie etcd-server etcd-client

./packaging/nfpm.sh >/dev/null

# The tests of the packages boot a fresh Debian. Making one leaves its archive in .cache.
if [ ! -e .cache/debian-bed.tar ]; then
  at=$(mktemp -d)
  ./packaging/bed.sh debian "$at/root"
  rm -rf --one-file-system "$at"
fi

# Prometheus reads the discovery socket, and its promtool checks the alert rules. Debian 13 has them in two packages.
./internal/testx/unpack-debian.sh .cache/prometheus bookworm prometheus

# NetworkManager judges its drop-in: itself, and the one library that nothing else here
# brings.
if [ ! -x .cache/NetworkManager/usr/sbin/NetworkManager ]; then
  echo "deps: NetworkManager"
  at=$(mktemp -d)
  { (cd "$at" && { apt-get download network-manager libndp0 || { apt-get update && apt-get download network-manager libndp0; }; }) &&
    for deb in "$at"/*.deb; do dpkg-deb -x "$deb" "$at/root"; done; } >"$at/log" 2>&1 || { tail -n 20 "$at/log" >&2; exit 1; }
  mkdir -p .cache/NetworkManager/usr/sbin
  cp "$at/root/usr/sbin/NetworkManager" .cache/NetworkManager/usr/sbin/
  cp -r "$at/root/usr/lib" .cache/NetworkManager/usr/
  rm -rf "$at"
fi

echo "deps: everything is installed"
