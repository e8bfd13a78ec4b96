#!/usr/bin/env bash
# Prints the URL of a Debian mirror: the one that apt uses here, or Debian's own on another distribution, such as Ubuntu.
set -euo pipefail
# shellcheck disable=SC2016 # apt expands it
mirror=$(apt-get indextargets --format '$(REPO_URI)' | grep -m 1 -E '/debian/?$' || true)
echo "${mirror:-http://deb.debian.org/debian}"
