#!/usr/bin/env bash
# Runs `go test` once. It prints a line as each package or test ends, every 20 s how many have,
# and at the end the slowest tests.
# With CI set, a skipped test fails the run: there, nothing may be missing.
#   gotest.sh pkgname|testname [FLAGS OF GO TEST] PACKAGES
set -euo pipefail
cd "$(dirname "$0")/.."
# Tests run programs as other users, and compare the modes of files. sudo keeps a stricter umask of its user.
umask 022
format=$1
shift
events=$(mktemp)
trap 'rm -f "$events"' EXIT
# .ci/run names a file for the failures, and `make test` one for the skipped tests. Both print it at their end.
failures=${STELLAR_TEST_FAILURES:-} skips=${STELLAR_TEST_SKIPS:-}
unset STELLAR_TEST_FAILURES STELLAR_TEST_SKIPS

summarize() { gotestsum --format pkgname "$@" --raw-command -- cat "$events" || true; }

# summarize_errors is summarize without what the tests only logged.
summarize_errors() {
  gotestsum --format pkgname --hide-summary skipped --raw-command -- \
    grep -aE '"Action":"(run|pass|fail|skip)"|"OutputType":"error' "$events" || true
}

# describe_failures prints the first lines of each failed test's errors, and of each skip, data race and panic.
describe_failures() {
  {
    summarize_errors | grep -aE -A8 '^=== FAIL'
    summarize | grep -aE -A4 '^(=== SKIP|WARNING: DATA RACE|panic:)'
  } | cut -c1-400 | head -n 80 || true
}

# describe_skips prints a line for each skipped test, with the last message that it logged.
describe_skips() {
  summarize --hide-summary failed,errors | awk '
    $1 == "===" && $2 == "SKIP:" { test = $3 " " $4; tests[++count] = test }
    sub(/^ +[^ ]+\.go:[0-9]+: /, "") { reason[test] = $0 }
    END { for (i = 1; i <= count; i++) print "  " tests[i] ": " reason[tests[i]] }'
}

# describe_machine prints what can change a test's result, although Go's test cache does not see it.
describe_machine() {
  id -u
  cat /proc/version
  # Other distributions have no dpkg, and a new checkout has unpacked nothing.
  cat /var/lib/dpkg/status 2>/dev/null || true
  ls -d .cache/*/root 2>/dev/null || true
}

progress() {
  local what=packages ended='"Package":"[^"]*","Elapsed"'
  [ "$format" = pkgname ] || what=tests ended='"Test":"[^"/]*","Elapsed"'
  # read waits without a child process that would outlive this script.
  while read -rt 20 || [ $? -gt 128 ]; do
    echo "… $(grep -c "$ended" "$events") $what done after $SECONDS s"
  done
}
exec {ticker}> >(progress)

# Rarer garbage collection saves a tenth of the processor time, in the compiler and in the programs that the tests start.
export GOGC=${GOGC:-400}
# The race detector otherwise sleeps for a second whenever a process exits.
export GORACE="atexit_sleep_ms=0 ${GORACE:-}"
# Debian's gotestsum predates build errors in JSON, and would hide them.
export GODEBUG="gotestjsonbuildtext=1${GODEBUG:+,$GODEBUG}"
# internal/testx/need makes this variable a part of the key in Go's test cache.
STELLAR_TEST_MACHINE=$(describe_machine | sha256sum)
export STELLAR_TEST_MACHINE
PATH=$PATH:/usr/sbin:/sbin
status=0
gotestsum --format "$format" --jsonfile "$events" -- -vet=off -timeout 45m "$@" {ticker}>&- || status=$?
echo "slowest tests:"
sed -nE 's|.*"Package":"[^"]*/([^"/]+)","Test":"([^"/]+)","Elapsed":([0-9]+)[0-9.]*}$|\3 \1.\2|p' "$events" |
  sort -rn | awk 'NR <= 10 {printf "%6d s  %s\n", $1, $2}'
[ -z "$failures" ] || describe_failures >>"$failures"
[ -z "$skips" ] || describe_skips >>"$skips"
[ "$status" = 0 ] || exit "$status"

if [ -n "${CI:-}" ] && grep -q '"Action":"skip".*"Test":' "$events"; then
  echo "gotest: no test may skip in this run; the reasons are listed above" >&2
  exit 1
fi
