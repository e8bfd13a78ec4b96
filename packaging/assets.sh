#!/usr/bin/env bash
# Turns a directory of packages into the files of a release: it adds install.sh and SHA256SUMS.
#   assets.sh DIR [URL]    URL: where the files of DIR will be served; install.sh is stamped with it
set -euo pipefail
export LC_ALL=C
here=$(realpath "$(dirname "$0")")
url=${2-}
url=${url%/}
# The address becomes part of a shell script, through sed.
[[ -z $url || $url =~ ^https?://[][:alnum:]._~:/@%+[-]+$ ]] || {
  echo "assets: the download address must be an http or https URL without a query, not: $url" >&2
  exit 2
}
cd "$1"

# GitHub replaces such characters in the name of an asset, which would then not match SHA256SUMS.
# The version inside a package keeps them.
for file in stellar*[~+]*; do
  [ ! -e "$file" ] || mv "$file" "${file//[~+]/.}"
done
sed "s|^stamped_url=''\$|stamped_url='$url'|" "$here/install.sh" >install.sh
chmod 755 install.sh
sha256sum install.sh stellar* >SHA256SUMS
