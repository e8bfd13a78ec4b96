#!/usr/bin/env bash
# Runs `go test` once, uncached, and prints a line as each package or test ends.
# With CI set, a skipped test fails the run: there, nothing may be missing.
#   gotest.sh pkgname|testname [FLAGS OF GO TEST] PACKAGES
set -euo pipefail
cd "$(dirname "$0")/.."
format=$1
shift
events=$(mktemp)
trap 'rm -f "$events"' EXIT

# The race detector otherwise sleeps for a second whenever a process exits.
export GORACE="atexit_sleep_ms=0 ${GORACE:-}"
PATH=$PATH:/usr/sbin:/sbin
go run gotest.tools/gotestsum@v1.13.0 --format "$format" --format-hide-empty-pkg --jsonfile "$events" -- \
  -count 1 -vet=off -timeout 45m "$@"

if [ -n "${CI:-}" ] && grep -q '"Action":"skip".*"Test":' "$events"; then
  echo "gotest: in CI no test may skip; the reasons are listed above" >&2
  exit 1
fi
