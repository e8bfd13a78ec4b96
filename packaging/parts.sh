#!/usr/bin/env bash
# Runs targets of the Makefile: those of one argument one after the other, the arguments
# beside each other. The first of several gives way to the others: it is for what needs the
# processors and has no deadline, they are for what mostly waits. What a target prints is
# kept in bin/parts, and shown when it fails.
#   parts.sh "lint test-pure" "test-kernel test-containerd" test-nodes
set -uo pipefail
cd "$(dirname "$0")/.."
mkdir -p bin/parts
trap 'trap - INT TERM; kill 0' INT TERM

lane() { # lane TARGETS PROGRAM…
  local bad=0 part start
  for part in $1; do
    start=$SECONDS
    if "${@:2}" make --no-print-directory "$part" >"bin/parts/$part" 2>&1 </dev/null; then
      echo "$part: ok in $((SECONDS - start)) s"
    else
      bad=1
      printf '%s\n%s: FAILED after %s s\n' "$(cat "bin/parts/$part")" "$part" $((SECONDS - start))
    fi
  done
  return "$bad"
}

lanes=()
give=(env)
[ $# = 1 ] || give=(nice)
for targets in "$@"; do
  lane "$targets" "${give[@]}" &
  lanes+=($!)
  give=(env)
done
bad=0
for pid in "${lanes[@]}"; do wait "$pid" || bad=1; done
exit "$bad"
