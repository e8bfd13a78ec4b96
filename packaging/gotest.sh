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
# internal/testx/testplan names the file for the events, to learn which packages have passed.
events=${STELLAR_TEST_EVENTS:-$(mktemp)}
[ -n "${STELLAR_TEST_EVENTS:-}" ] || trap 'rm -f "$events"' EXIT
# .ci/run names the file of its summary, which repeats the failures at the end of its long output.
report=${STELLAR_TEST_FAILURES:-}
unset STELLAR_TEST_EVENTS STELLAR_TEST_FAILURES

# describe_failures prints the name and the first lines of each test that failed or was skipped.
describe_failures() {
  gotestsum --format pkgname --raw-command -- cat "$events" | grep -aE -A4 '^(=== (FAIL|SKIP)|WARNING: DATA RACE)' | cut -c1-300 | head -n 60 || true
}

progress() {
  local what=packages ended='"Package":"[^"]*","Elapsed"'
  [ "$format" = pkgname ] || what="whole-node tests" ended='"Test":"[^"/]*","Elapsed"'
  # read waits without a child process that would outlive this script.
  while read -rt 20 || [ $? -gt 128 ]; do
    echo "… $(grep -c "$ended" "$events") $what done after $SECONDS s"
  done
}
exec {ticker}> >(progress)

# The race detector otherwise sleeps for a second whenever a process exits.
export GORACE="atexit_sleep_ms=0 ${GORACE:-}"
# Debian's gotestsum predates build errors in JSON, and would hide them.
export GODEBUG="gotestjsonbuildtext=1${GODEBUG:+,$GODEBUG}"
# Keeps tests that need root or a program out of Go's test cache: see internal/testx/need.
export STELLAR_TEST_RUN=$events
PATH=$PATH:/usr/sbin:/sbin
status=0
gotestsum --format "$format" --jsonfile "$events" -- -vet=off -timeout 45m "$@" {ticker}>&- || status=$?
echo "slowest tests:"
sed -nE 's|.*"Package":"[^"]*/([^"/]+)","Test":"([^"/]+)","Elapsed":([0-9]+)[0-9.]*}$|\3 \1.\2|p' "$events" |
  sort -rn | awk 'NR <= 10 {printf "%6d s  %s\n", $1, $2}'
[ -z "$report" ] || describe_failures >>"$report"
[ "$status" = 0 ] || exit "$status"

if [ -n "${CI:-}" ] && grep -q '"Action":"skip".*"Test":' "$events"; then
  echo "gotest: in CI no test may skip; the reasons are listed above" >&2
  exit 1
fi
