#!/usr/bin/env bash
# Runs the main job, and the tests of published ports, isolation, IPv6, the fast path, tunnels and exits, on
# Debian's own kernels, in virtual machines. JOBS="tunnel sites" selects some of the jobs below.
#   kernels.sh [RELEASE …]            bullseye (5.10), bookworm (6.1), trixie (6.12); none: all
#   kernels.sh --in RELEASE COMMAND … runs a command in such a machine instead, as root; BOOT has more kernel parameters
# A machine sees the files of this one, changes none of them, and has no network card.
# It needs no KVM; without it programs run some ten times slower. `make test-kernels`
# builds what the job is made of.
set -euo pipefail
cd "$(dirname "$0")/.."

releases=(bullseye bookworm trixie)
cache=$(realpath -m .cache/kernels)
bin=$PWD/bin/kernels
arch=amd64   # of the virtual machine
root=        # the directory that it sees as /; empty for this machine's own root
memory=4096  # MiB
limit=1800   # seconds for one machine

work=$(mktemp -d)
qemu=
trap '[ -z "$qemu" ] || kill "$qemu" 2>/dev/null || true; rm -rf "$work"' EXIT

fail() { echo "kernels: $*" >&2; exit 1; }

# Runs apt-get or apt-cache on a release's packages for $arch, from the mirror that apt uses here.
# The package lists of this machine stay as they are.
# usage: release_apt RELEASE PROGRAM ARGUMENT …
release_apt() {
  local release=$1 program=$2 at=$work/$1-$arch mirror
  shift 2
  mirror=$(internal/testx/debian-mirror.sh)
  mkdir -p "$at/lists/partial" "$at/cache/archives/partial"
  echo "deb $mirror $release main" >"$at/sources"
  "$program" -o "Dir::Etc::SourceList=$at/sources" -o Dir::Etc::SourceParts=/dev/null -o "Dir::State::Lists=$at/lists" -o "Dir::Cache=$at/cache" \
    -o Dir::State::status=/dev/null -o "APT::Architecture=$arch" -o "APT::Architectures=$arch" -o APT::Sandbox::User=root -o Debug::NoLocking=1 "$@"
}

# Prints the directory that keeps a release's kernel for $arch.
# usage: kernel_dir RELEASE
kernel_dir() { if [ "$arch" = amd64 ]; then echo "$cache/$1"; else echo "$cache/$1-$arch"; fi; }

# Takes a release's kernel out of its package.
# usage: fetch RELEASE
fetch() {
  local release=$1 at=$work/$1-$arch to package
  to=$(kernel_dir "$release")
  [ ! -e "$to/vmlinuz" ] || return 0
  echo "kernels: fetching the $arch kernel of $release"
  mkdir -p "$at/root"
  {
    release_apt "$release" apt-get -qq update &&
      package=$(release_apt "$release" apt-cache depends "linux-image-$arch" | sed -n 's/^ *Depends: \(linux-image-[0-9].*\)/\1/p' | head -n 1) &&
      (cd "$at" && release_apt "$release" apt-get -qq download "$package") &&
      dpkg-deb --fsys-tarfile "$at"/*.deb | tar -x -C "$at/root" --wildcards \
        './boot/vmlinuz-*' '*/modules/*/modules.*' '*/kernel/arch/*' '*/kernel/crypto/*' '*/kernel/fs/*' '*/kernel/lib/*' '*/kernel/net/*' \
        '*/kernel/drivers/net/*.ko*' '*/kernel/drivers/virtio/*'
  } >"$at/log" 2>&1 || { tail -n 20 "$at/log" >&2; fail "the kernel of $release cannot be had"; }
  rm -rf "$to"
  mkdir -p "$to/lib"
  mv "$at"/root/boot/vmlinuz-* "$at/vmlinuz"
  mv "$at"/root/usr/lib/modules "$to/lib/" 2>/dev/null || mv "$at"/root/lib/modules "$to/lib/"
  depmod -b "$to" "$(ls "$to/lib/modules")"
  mv "$at/vmlinuz" "$to/vmlinuz" # last: the rest is complete
  rm -rf "$at"
}

# Unpacks the programs that the main job calls into $root, for a machine that cannot run this machine's programs.
# The packages' scripts cannot run here either, so this function makes the few files that they would make.
fetch_root() {
  local at=$work/trixie-$arch deb name
  [ ! -e "$root" ] || return 0
  echo "kernels: fetching Debian's programs for $arch"
  mkdir -p "$at/root"
  {
    release_apt trixie apt-get -qq update &&
      release_apt trixie apt-get -qq install --download-only --no-install-recommends '?essential' \
        busybox-static conntrack containerd iproute2 iptables iputils-ping kmod mawk mount netbase nftables passwd procps runc
  } >"$at/log" 2>&1 || { tail -n 20 "$at/log" >&2; fail "cannot download Debian's programs for $arch"; }
  for deb in "$at"/cache/archives/*.deb; do dpkg-deb -x "$deb" "$at/root"; done
  for name in passwd group; do cp "$at/root/usr/share/base-passwd/$name.master" "$at/root/etc/$name"; done
  for name in ip{,6}tables{,-save,-restore}; do ln -s xtables-nft-multi "$at/root/usr/sbin/$name"; done
  ln -s mawk "$at/root/usr/bin/awk"
  echo '127.0.0.1 localhost' >"$at/root/etc/hosts"
  touch "$at/root/etc/resolv.conf"
  rm -rf "$root.new"
  mv "$at/root" "$root.new" # This may copy, and only a complete root gets the name.
  mv "$root.new" "$root"
  rm -rf "$at"
}

# Makes the small file system that mounts the large one.
# usage: initrd RELEASE SCRIPT
initrd() {
  local dir=$work/initrd tree version i=10 file module busybox checkout
  tree=$(kernel_dir "$1")
  if [ -z "$root" ]; then
    busybox=$(command -v busybox) checkout=/new$(pwd -P)
  else
    busybox=$root/usr/bin/busybox checkout=/below$(pwd -P)
  fi
  version=$(ls "$tree/lib/modules")
  rm -rf "$dir"
  mkdir -p "$dir"/{bin,modules,proc,sys,dev,below,above,new,checkout}
  cp "$busybox" "$dir/bin/busybox"
  cp "$2" "$dir/job"
  for module in virtio_pci 9pnet_virtio 9p overlay; do
    modprobe -d "$tree" -S "$version" --show-depends "$module"
  done | sed -n 's/^insmod \([^ ]*\).*/\1/p' | awk '!had[$0]++' >"$work/modules"
  while read -r file; do
    i=$((i + 1))
    case $file in
    *.xz) xz -dc "$file" >"$dir/modules/$i.ko" ;;
    *) cp "$file" "$dir/modules/$i.ko" ;;
    esac
  done <"$work/modules"
  cat >"$dir/init" <<INIT
#!/bin/busybox sh
/bin/busybox --install /bin
mount -t proc proc /proc
mount -t sysfs sys /sys
mount -t devtmpfs dev /dev
for m in /modules/*; do insmod \$m; done
mount -t 9p -o trans=virtio,version=9p2000.L,msize=512000,cache=loose,ro files /below
mount -t tmpfs -o size=80% above /above
mkdir /above/files /above/work
mount -t overlay -o lowerdir="/below$root",upperdir=/above/files,workdir=/above/work new /new
mkdir -p /new/lib/modules /new/run /new/tmp
mount --bind /below$tree/lib/modules /new/lib/modules
mount --bind "$checkout" /checkout # it may be below /tmp
for d in run tmp; do mount -t tmpfs \$d /new/\$d; done
mkdir -p "/new$PWD"
mount --move /checkout "/new$PWD"
for d in proc sys dev; do mount --move /\$d /new/\$d; done
mkdir -p /new/dev/pts /new/dev/shm
mount -t devpts pts /new/dev/pts
mount -t tmpfs shm /new/dev/shm
mount -t cgroup2 cgroup /new/sys/fs/cgroup
cp /job /new/run/job
exec switch_root /new /bin/bash /run/job
INIT
  chmod +x "$dir/init"
  (cd "$dir" && find . | cpio -o -H newc 2>/dev/null) >"$work/initrd.cpio"
}

# Runs a command in a machine with the release's kernel; its output comes line by line.
# usage: machine RELEASE COMMAND …
machine() {
  local release=$1 accel=tcg,thread=multi status emulator parameters
  shift
  # ACCEL=tcg: where KVM is there and hangs, as inside some virtual machines.
  [ ! -w /dev/kvm ] || accel=${ACCEL:-kvm}
  case $arch in
  # On a busy host, the kernel's test of the timer interrupt fails, and the machine may hang while it boots.
  amd64) emulator=(qemu-system-x86_64 -M pc -accel "$accel" -cpu max -smp 2) parameters="console=ttyS0 no_timer_check" ;;
  # The Cortex-A72 is the processor of the Raspberry Pi 4. Page table isolation stays on in spite of
  # mitigations=off, and makes each emulated system call slow. With -icount the machine's clock advances
  # 4 ns for each instruction, so a slow or busy host does not make the agent miss its deadlines.
  arm64) emulator=(qemu-system-aarch64 -M virt -accel tcg -icount shift=2 -cpu cortex-a72 -smp 1) parameters="console=ttyAMA0 kpti=0" ;;
  esac
  {
    printf 'export HOME=/root PATH=%q STELLAR_TEST_PROGRAMS=%q\ncd %q\n' "$PATH:/usr/sbin:/sbin" "$bin" "$PWD"
    echo 'ln -s /proc/self/fd /dev/fd; ip link set lo up; echo machine >/proc/sys/kernel/hostname'
    printf '%q ' "$@"
    printf '</dev/null 2>&1\necho "kernels: status $?"\nsync; busybox poweroff -f\n'
  } >"$work/job"
  initrd "$release" "$work/job"
  mkfifo "$work/console"
  timeout "$limit" "${emulator[@]}" -m "$memory" -nodefaults -display none -no-reboot -serial stdio \
    -kernel "$(kernel_dir "$release")/vmlinuz" -initrd "$work/initrd.cpio" -append "$parameters quiet panic=-1 mitigations=off stellar.throwaway_clock=1 ${BOOT:-}" \
    -virtfs local,path=/,mount_tag=files,security_model=none,readonly=on,multidevs=remap </dev/null >"$work/console" 2>&1 &
  qemu=$!
  stdbuf -oL tr -d '\r' <"$work/console" | tee "$work/output" | grep --line-buffered -v '^kernels: status ' || true
  wait "$qemu" && status=0 || status=$?
  qemu=
  rm "$work/console"
  [ "$status" != 124 ] || return 124
  status=$(sed -n 's/^kernels: status //p' "$work/output")
  return "${status:-1}"
}

[ "$(uname -m)" = x86_64 ] || fail "the machines are made for amd64, not for $(uname -m)"
if [ "${1:-}" = --in ]; then
  shift
  fetch "$1"
  machine "$@"
  exit
fi

# Jobs need -test.v: without it a skipped test prints nothing.
declare -A job boot
# Each module takes as long to load as on a small board.
job[main]='set -e
printf "#!/bin/sh\nsleep 1\nexec /sbin/modprobe \"\$@\"\n" >/run/modprobe
chmod +x /run/modprobe
echo /run/modprobe >/proc/sys/kernel/modprobe
cd integration
"$STELLAR_TEST_PROGRAMS/job" -test.v -test.run "^TestJob$" -test.timeout 9m
modprobe br_netfilter
cd ../netsetup
exec "$STELLAR_TEST_PROGRAMS/netsetup.test" -test.v -test.run "^Test(FirstAnswer|Grants|NobodyElse|Outlives|Reach|Revoked)$" -test.parallel 2 -test.timeout 5m'
# The main job on arm64, with the program that the package installs. dpkg does not know the packages that fetch_root has unpacked.
job[arm64]='set -e
dpkg --install --ignore-depends=passwd "$STELLAR_TEST_PROGRAMS"/arm64/stellar_*_arm64.deb
stellar version --timeout 1ns | grep linux/arm64
mkdir /run/programs
ln -s /usr/bin/stellar "$STELLAR_TEST_PROGRAMS"/arm64/{job,netsetup.test,probe} /run/programs
STELLAR_TEST_PROGRAMS=/run/programs
'${job[main]}
# The golden rulesets, and their updates in place. The tests send packets through TAP devices.
job[rules]='modprobe tun
cd internal/linux/noderules
exec "$STELLAR_TEST_PROGRAMS/noderules.test" -test.v -test.parallel 2 -test.timeout 20m'
job[ipv6]='set -e
modprobe br_netfilter
cd integration
"$STELLAR_TEST_PROGRAMS/job" -test.v -test.run "^TestIPv6Switch$" -test.timeout 10m
cd ../netsetup
exec "$STELLAR_TEST_PROGRAMS/netsetup.test" -test.v -test.run "^Test(IPv6|PrefixLengths)" -test.parallel 2 -test.timeout 18m'
job[no-ipv6]='cd integration
exec "$STELLAR_TEST_PROGRAMS/job" -test.v -test.run "^TestKernelWithoutIPv6$" -test.timeout 10m'
boot[no-ipv6]=ipv6.disable=1
# The agents have the unit's capabilities and limit of locked memory, which Linux 5.10 applies to BPF.
job[fast-path]='set -e
cd netsetup
"$STELLAR_TEST_PROGRAMS/netsetup.test" -test.v -test.run "^TestFastPath(Covers|PublishedPorts|Sources|Lifetime|MTU|BeforeShaper)$/^(routed|bridge)$/^true$" -test.parallel 2 -test.timeout 15m
modprobe br_netfilter
"$STELLAR_TEST_PROGRAMS/netsetup.test" -test.v -test.run "^TestFastPathDocker" -test.parallel 2 -test.timeout 10m
unit=../packaging/systemd/stellar.service
caps=$(sed -n "s/^CapabilityBoundingSet=//p" $unit | tr "A-Z " "a-z," | sed s/cap_/+/g)
memlock=$(sed -n "s/^LimitMEMLOCK=//p" $unit | numfmt --from=iec)
export STELLAR_AGENT_THROUGH="prlimit --memlock=$memlock setpriv --no-new-privs --bounding-set=-all,$caps"
cd ../integration
exec "$STELLAR_TEST_PROGRAMS/job" -test.v -test.run "^TestFastPath$" -test.timeout 12m'
# These step the machine's clock, which the kernel's command line allows them.
job[tunnel]='exec "$STELLAR_TEST_PROGRAMS/tunnel.test" -test.v -test.run "^TestKernel" -test.timeout 10m'
# Forwarded ports, with outside sources through the kernel's WireGuard.
job[ports]='cd integration
exec "$STELLAR_TEST_PROGRAMS/job" -test.v -test.run "^TestForwardedPort(OpensNothingElse|Lasts)$" -test.parallel 1 -test.timeout 28m'
# An exit through the kernel's WireGuard, with Docker at home.
job[exit]='modprobe br_netfilter
cd integration
exec "$STELLAR_TEST_PROGRAMS/job" -test.v -test.run "^TestExitNeverLeaks$" -test.timeout 88m'
# These tests unload each module that Stellar needs. The boot parameter below permits that.
job[modules]='cd integration
exec "$STELLAR_TEST_PROGRAMS/job" -test.v -test.run "^TestModules" -test.timeout 20m'
boot[modules]=stellar.throwaway_modules=1
# Whole nodes on a bad line.
job[sites]='cd integration
export STELLAR_TEST_NETEM="delay 150ms loss 3%"
exec "$STELLAR_TEST_PROGRAMS/job" -test.v -test.run "^Test(FirstNodeBehindNAT|SitesServerReboots|PathMTU|LostDialBack)$" -test.parallel 2 -test.timeout 28m'

[ $# -gt 0 ] || set -- "${releases[@]}"

# Lists the tests of the last job that have a result.
# usage: tests_with FAIL|SKIP
tests_with() { sed -n "s/^ *--- $1: \([^ ]*\) .*/\1/p" "$work/output" | paste -sd ' '; }

# usage: run RELEASE JOB
run() {
  local name began status took parts arch=$arch root=$root limit=$limit
  [ "$2" != arm64 ] || arch=arm64 root=$cache/root-arm64 limit=3600
  [ "$2" != exit ] || limit=5400 # The job starts dockerd four times.
  fetch "$1"
  [ -z "$root" ] || fetch_root
  began=$SECONDS
  name="Linux $(ls "$(kernel_dir "$1")/lib/modules") (Debian $1), job $2"
  echo "kernels: $name …"
  for _ in 1 2 3; do
    BOOT=${boot[$2]:-} machine "$1" bash -c "${job[$2]:?no such job}" && status=0 || status=$?
    # Without KVM, QEMU 7.2 may run stale code on one processor while the kernel patches itself on the other.
    grep -q 'int3: 0000' "$work/output" || break
    echo "kernels: the emulator has crashed the kernel, starting the machine again"
  done
  took="$((SECONDS - began)) s"
  case $status in
  0)
    parts=$(tests_with SKIP)
    if [ -n "$parts" ]; then
      echo "kernels: $name failed after $took, skipped tests: $parts"
    elif grep -q 'no tests to run' "$work/output"; then
      echo "kernels: $name failed after $took: -test.run matches no test"
    else
      echo "kernels: $name: all well after $took"
      return
    fi
    ;;
  124) echo "kernels: $name: not done after $took" ;;
  *)
    parts=$(tests_with FAIL)
    echo "kernels: $name failed after $took, in: ${parts:-the start of the machine or of the tests}"
    ;;
  esac
  failed=1
}

failed=0
for release; do
  for name in ${JOBS:-main rules modules ipv6 no-ipv6 fast-path tunnel ports exit sites}; do run "$release" "$name"; done
  # arm64 is always emulated, and so by default it runs on the newest kernel alone.
  if [ -z "${JOBS:-}" ] && [ "$release" = "${releases[-1]}" ]; then run "$release" arm64; fi
done
exit "$failed"
