#!/usr/bin/env bash
# Unpacks Docker 28 or later into DIR, from the release that follows Debian 13, and adds compose 5.
#   unpack-docker-new.sh DIR
set -euo pipefail
to=$(realpath -m "${1:?a directory}")
"$(dirname "$0")/unpack-debian.sh" "$to" forky docker.io docker-cli
# This is the latest version that conda-forge has, so CI compiles nothing.
"$(dirname "$0")/fetch-compose.sh" "$to" 5.5.1
