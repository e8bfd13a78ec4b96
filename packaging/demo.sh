#!/usr/bin/env bash
# Three Stellar nodes on one machine. Each is a network namespace with its own containerd and
# agent; a fourth namespace is their switch and an outside client. The machine's own network and
# containerd stay as they are.
#   demo.sh up | down
#   demo.sh on a|b|c|outside [COMMAND...]   run a command on that machine; without one, a shell
#   demo.sh on CONTAINER [COMMAND...]       the same in a container
# STELLAR_DEMO_MODE=routed: without bridges. STELLAR_DEMO_DIR and STELLAR_DEMO_PREFIX: the
# directory and the namespaces' prefix, for a second demo.
set -euo pipefail
cd "$(dirname "$0")/.."
PATH=$PWD/bin:$PATH:/usr/sbin:/sbin

export STELLAR_DEMO_SCRIPT=$PWD/packaging/demo.sh CONTAINERD_SUPPRESS_DEPRECATION_WARNINGS=true
dir=${STELLAR_DEMO_DIR:-/var/lib/stellar-demo}
prefix=${STELLAR_DEMO_PREFIX:-stellar-demo}
nodes=(a b c)
outside=$prefix-out # the switch, and the client 192.168.77.254
testbed=.cache/testbed
image=localhost/hello:1 # a web server that greets its client
sudo=${SUDO_USER:+sudo }
bold='' dim='' plain=''
[ ! -t 1 ] || bold=$'\033[1m' dim=$'\033[2m' plain=$'\033[0m'

die() {
  echo "demo: $*" >&2
  exit 1
}

# The demo's shells inherit these two functions.
on() { "$STELLAR_DEMO_SCRIPT" on "$@"; }

# All containerds of a machine share runc's state, the cgroup tree and the FIFO directory, unless
# ctr names others.
ctr() {
  local home=${CONTAINERD_ADDRESS%/*}
  case "$*" in
    "run "*) set -- run --runc-root "$home/runc" --fifo-dir "$home/fifo" --cgroup "$(<"$home/../cgroup")/$RANDOM$RANDOM" "${@:2}" ;;
    "t exec "* | "task exec "* | "tasks exec "*) set -- tasks exec --fifo-dir "$home/fifo" "${@:3}" ;;
  esac
  command ctr "$@"
}

# enter MACHINE|CONTAINER [COMMAND...]
enter() {
  local where=${1#demo-} node tty=()
  [ -e "/run/netns/$outside" ] || die "not running; type: ${sudo}make demo"
  export -f on ctr
  unset http_proxy # the demo's machines cannot reach it, and busybox ignores no_proxy
  case "$where" in
    a | b | c | outside)
      [ $# -gt 1 ] || set -- "$1" bash -c "PS1='$(prompt "$where") ' bash --norc || true"
      export STELLAR_ADDRESS=unix://$dir/$where/run/stellar.sock CONTAINERD_ADDRESS=$dir/$where/containerd/containerd.sock
      exec nsenter --net="/run/netns/$prefix-${where%side}" -- bash -c '"$@"' demo "${@:2}"
      ;;
  esac
  for node in "${nodes[@]}"; do
    grep -qxF -- "$1" <<<"$(on "$node" ctr tasks ls -q)" || continue
    if [ $# = 1 ]; then
      [ ! -t 0 ] || tty=(--tty)
      set -- "$1" env "PS1=$1# " sh
    fi
    enter "$node" ctr tasks exec "${tty[@]}" --exec-id "exec-$RANDOM$RANDOM" "$@"
  done
  die "no machine or running container is named $1; the machines are a, b, c and outside"
}

prompt() {
  case "$1" in
    a | b | c) echo "demo-$1#" ;;
    *) echo "$1#" ;;
  esac
}

say() { printf '\n%s%s%s\n' "$bold" "$*" "$plain"; }

# try WHERE LINE prints a command line with its prompt and runs it. Its output is left in $output.
try() {
  local shell=sh
  case "$1" in a | b | c | outside) shell=bash ;; esac
  printf '%s%s%s %s\n' "$dim" "$(prompt "$1")" "$plain" "$2"
  output=$(on "$1" "$shell" -c "$2" 2>&1 </dev/null)
}

# quiet WHERE LINE is try for a command that must succeed.
quiet() { try "$@" || die "the command failed: $output"; }

# show WHERE LINE PATTERN also prints the output, which must match the pattern.
show() {
  quiet "$1" "$2"
  echo "$output"
  # shellcheck disable=SC2053 # it is a pattern
  [[ $output == $3 ]] || die "expected the output: $3"
}

# wait_for WHAT COMMAND...
wait_for() {
  local deadline=$((SECONDS + 60))
  until "${@:2}" >/dev/null 2>&1 </dev/null; do
    [ $SECONDS -lt $deadline ] || die "timed out waiting for $1"
    sleep 0.1
  done
}

# ours PID: the process is an agent or a DNS server of this demo.
ours() { grep -qzF -- "$dir/" "/proc/$1/cmdline" 2>/dev/null && grep -qzxE 'agent|serve' "/proc/$1/cmdline" 2>/dev/null; }

stop_processes() { # stop_processes NAMESPACE
  local pid
  for pid in $(ip netns pids "$1"); do
    while ours "$pid"; do
      kill -KILL "$pid" 2>/dev/null || true
      sleep 0.05
    done
  done
}

start_agent() { # start_agent NODE FLAGS...
  local node=$1 d=$dir/$1
  setsid nsenter --net="/run/netns/$prefix-$node" -- stellar agent --config /dev/null --node-name "demo-$node" --data-dir "$d/data" \
    --run-dir "$d/run" --address "unix://$d/run/stellar.sock" --containerd-address "$d/containerd/containerd.sock" \
    ${STELLAR_DEMO_MODE:+--mode "$STELLAR_DEMO_MODE"} "${@:2}" >>"$d/agent.log" 2>&1 </dev/null &
  echo $! >"$d/agent.pid"
  disown
}

create_machines() {
  local node i=0 pids=() pid status=0
  ip netns add "$outside"
  ip -n "$outside" link set lo up
  ip -n "$outside" link add switch type bridge
  ip -n "$outside" address add 192.168.77.254/24 dev switch
  ip -n "$outside" link set switch up
  for node in "${nodes[@]}"; do
    i=$((i + 1))
    ip netns add "$prefix-$node"
    ip -n "$prefix-$node" link set lo up
    ip -n "$prefix-$node" link add eth0 type veth peer name "port-$node" netns "$outside"
    ip -n "$outside" link set "port-$node" master switch up
    ip -n "$prefix-$node" address add "192.168.77.$i/24" dev eth0
    ip -n "$prefix-$node" link set eth0 up
    ip -n "$prefix-$node" route add default via 192.168.77.254
  done
  for node in "${nodes[@]}"; do
    mkdir -p "$dir/$node"
    "$testbed" start "$dir/$node/containerd" "$prefix-$node" >"$dir/$node/cgroup" &
    pids+=($!)
  done
  for pid in "${pids[@]}"; do wait "$pid" || status=$?; done
  return $status
}

address() { on a stellar dns query "$1" | grep -oE '([0-9]+\.){3}[0-9]+'; }

form_cluster() {
  local node
  say "1. Three machines form a cluster. Each is a network namespace with its own containerd."
  create_machines
  start_agent a --init
  start_agent b
  start_agent c
  on a stellar wait ready
  for node in b c; do
    wait_for "the agent of demo-$node" test -S "$dir/$node/run/stellar.sock"
    quiet a "stellar cluster token create | on $node stellar cluster join 192.168.77.1 --token-file -"
    on "$node" stellar wait ready
  done
  wait_for "three ready nodes" all_ready
  show a "stellar node ls" '*demo-a*ready*demo-b*ready*demo-c*ready*'
}

all_ready() { [ "$(on a stellar node ls | grep -cw ready)" = 3 ]; }

reach_by_name() {
  say "2. A label gives a container an address and a name on all machines."
  quiet b "ctr run -d --label stellar.io/network=true $image db"
  quiet a "ctr run -d --label stellar.io/network=true $image web"
  wait_for "web to reach db" on web timeout 2 wget -qO- http://db
  web=$(address web) db=$(address db)
  show web "wget -qO- http://db" "hello $web, this is db"

  say "3. A published port is open to other machines, and the container sees their addresses."
  quiet a "stellar endpoint attach web --publish 8080:80"
  show outside "busybox wget -qO- http://192.168.77.1:8080" "hello 192.168.77.254, this is web"
}

isolate() {
  local guest
  say "4. Networks are isolated until you open a port between them."
  quiet a "stellar network create staging"
  quiet c "ctr run -d --label stellar.io/network=staging $image guest"
  on c stellar wait endpoint guest
  if try guest "timeout 2 wget -qO- http://$db"; then die "guest reaches db: $output"; fi
  echo "(no answer from db)"
  quiet a "stellar network allow staging default --port tcp/80"
  wait_for "the grant" on guest timeout 2 wget -qO- "http://$db"
  guest=$(on c stellar dns query --network staging guest | grep -oE '([0-9]+\.){3}[0-9]+')
  show guest "wget -qO- http://$db" "hello $guest, this is db"
}

replies() { grep -c ' seq=' "$dir/ping.log" || true; }
has_replies() { [ "$(replies)" -ge "$1" ]; }

kill_agent() {
  local ping last
  say "5. The kernel carries the traffic. While web pings db, the agent of db's machine is killed."
  : >"$dir/ping.log"
  on a ctr tasks exec --exec-id ping web ping -i 0.05 db >>"$dir/ping.log" </dev/null &
  ping=$!
  wait_for "the first pings" has_replies 5
  quiet b "kill -KILL $(<"$dir/b/agent.pid")"
  wait_for "pings without the agent" has_replies $(($(replies) + 20))
  if on b stellar status >/dev/null 2>&1; then die "the agent of demo-b still answers"; fi
  show db "wget -qO- http://web" "hello $db, this is web"
  start_agent b
  on b stellar wait endpoint db
  on b stellar wait ready
  wait_for "pings with the new agent" has_replies $(($(replies) + 20))
  on a ctr tasks kill --exec-id ping --signal SIGINT web
  wait "$ping"
  # ping's own summary may count a last request whose reply it did not wait for.
  last=$(sed -n 's/.* seq=\([0-9]*\) .*/\1/p' "$dir/ping.log" | tail -n 1)
  echo "The agent is started again. db has answered $(replies) of $((last + 1)) pings."
  [ "$(replies)" = $((last + 1)) ] || die "pings were lost"
}

hand_over() {
  say "6. The cluster is healthy, and yours to try."
  wait_for "a healthy cluster" on a stellar check --all-nodes
  wait_for "three ready nodes" all_ready
  show a "stellar ps --all-nodes" '*attached*attached*attached*'
  cat <<TEXT

${sudo}make demo-shell    opens a shell on demo-a. There, try:
    stellar status    stellar trace web db    on b stellar ps    on web wget -qO- http://db
${sudo}make demo-down     removes everything.
TEXT
}

down() {
  local node
  for node in "${nodes[@]}"; do
    [ ! -e "/run/netns/$prefix-$node" ] || stop_processes "$prefix-$node"
    [ ! -d "$dir/$node/containerd" ] || "$testbed" stop "$dir/$node/containerd"
    [ ! -e "/run/netns/$prefix-$node" ] || ip netns delete "$prefix-$node"
  done
  [ ! -e "/run/netns/$outside" ] || ip netns delete "$outside"
  rm -rf --one-file-system "$dir"
}

failed() {
  local status=$?
  [ $status != 0 ] || return 0
  trap - EXIT
  [ $status = 130 ] || tail -n 20 "$dir"/?/agent.log >&2 || true
  echo "demo: failed (exit code $status), cleaning up" >&2
  down
  exit $status
}

up() {
  [ -x bin/stellar ] || die "nothing is built yet; type: sudo make demo"
  if [ -e "$dir" ] || compgen -G "/run/netns/$prefix-*" >/dev/null; then
    echo "demo: removing the previous demo"
    down
  fi
  trap failed EXIT
  trap 'exit 130' INT TERM
  mkdir -p "$dir"
  chmod 700 "$dir"
  form_cluster
  reach_by_name
  isolate
  kill_agent
  hand_over
  trap - EXIT INT TERM
}

build_testbed() {
  local go
  go=$(./packaging/go.sh ready)
  [ "$go" = go ] || PATH=${go%/*}:$PATH
  CGO_ENABLED=0 go build -buildvcs=false -trimpath -o "$testbed" ./internal/testx/testbed
  chown --reference=Makefile .cache "$testbed" # under sudo, they belong to the checkout's owner
}

[ "$(id -u)" = 0 ] || die "only root may enter the demo's network namespaces; type: sudo $0 $*"
case "${1:-}:$#" in
  up:1) build_testbed; up ;;
  down:1) build_testbed; down; echo "demo: nothing is left" ;;
  on:[2-9] | on:??*) enter "${@:2}" ;;
  *) echo "usage: $0 up | down | on MACHINE|CONTAINER [COMMAND...]" >&2; exit 2 ;;
esac
