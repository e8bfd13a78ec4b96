# What bed.sh and fresh.sh make their machines of, within this one: control groups and
# devices. To be sourced. A machine's name is that of its group in each hierarchy.
hierarchies=(cpu cpuacct cpuset memory devices freezer blkio pids systemd unified)

# groups_enter NAME: this process and what it starts belong to NAME. `unshare --cgroup`
# then makes that the root.
groups_enter() {
  local h g
  for h in "${hierarchies[@]}" ""; do
    [ -d "/sys/fs/cgroup/$h" ] && [ -e "/sys/fs/cgroup/$h/cgroup.procs" ] || continue
    g=/sys/fs/cgroup/$h/$1
    mkdir -p "$g"
    if [ "$h" = cpuset ]; then
      cat /sys/fs/cgroup/cpuset/cpuset.cpus >"$g/cpuset.cpus"
      cat /sys/fs/cgroup/cpuset/cpuset.mems >"$g/cpuset.mems"
    fi
    echo "$BASHPID" >"$g/cgroup.procs"
  done
}

# groups_mount DIR: as the machine sees them, on DIR/sys/fs/cgroup.
groups_mount() {
  local h to=$1/sys/fs/cgroup
  if [ -e /sys/fs/cgroup/cgroup.controllers ]; then
    mount -t cgroup2 cgroup2 "$to"
    return
  fi
  mount -t tmpfs -o mode=755 tmpfs "$to"
  for h in "${hierarchies[@]}"; do
    [ -d "/sys/fs/cgroup/$h" ] || continue
    mkdir "$to/$h"
    case "$h" in
    unified) mount -t cgroup2 cgroup2 "$to/$h" ;;
    systemd) mount -t cgroup -o none,name=systemd cgroup "$to/$h" ;;
    *) mount -t cgroup -o "$h" cgroup "$to/$h" ;;
    esac
  done
}

# groups_clean NAME: removes what it has left, once its last process has ended.
groups_clean() {
  local h g
  : "${1:?the name of a machine}" # without one, every empty group of this machine would go
  for h in "${hierarchies[@]}" ""; do
    g=/sys/fs/cgroup/$h/$1
    [ ! -d "$g" ] || find "$g" -depth -type d -exec rmdir {} + || return
  done
}

# devices DIR: on DIR/dev, those that every program expects.
devices() {
  local d dev=$1/dev
  mount -t tmpfs -o mode=755 tmpfs "$dev"
  for d in null zero full random urandom tty; do touch "$dev/$d" && mount --bind "/dev/$d" "$dev/$d"; done
  mkdir "$dev/shm" "$dev/pts"
  mount -t tmpfs tmpfs "$dev/shm"
  mount -t devpts -o newinstance,ptmxmode=0666 devpts "$dev/pts"
  ln -s pts/ptmx "$dev/ptmx"
  ln -s /proc/self/fd "$dev/fd"
  ln -s fd/0 "$dev/stdin"
  ln -s fd/1 "$dev/stdout"
  ln -s fd/2 "$dev/stderr"
}

# debian DIR SUITE PACKAGES TAR: a minimal Debian with PACKAGES (a,b,c) in DIR. It is made once, and
# kept in TAR.
debian() {
  local mirror
  mkdir -p "$1" "${4%/*}"
  if [ -e "$4" ]; then
    tar -C "$1" --numeric-owner -xf "$4"
    return
  fi
  echo "making a Debian $2 (a few minutes the first time)" >&2
  command -v debootstrap >/dev/null || { echo "debootstrap is missing; type: sudo make deps" >&2; return 1; }
  mirror=$("$(dirname "${BASH_SOURCE[0]}")/../internal/testx/debian-mirror.sh")
  debootstrap --variant=minbase --include="$3" "$2" "$1" "$mirror" >"$1.log" 2>&1 || { tail -n 20 "$1.log" >&2; return 1; }
  rm -rf "$1"/var/cache/apt/archives/*.deb
  tar -C "$1" --numeric-owner --one-file-system -cf "$4.new" . && mv "$4.new" "$4"
}
