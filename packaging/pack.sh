#!/usr/bin/env bash
# Makes packages of built programs and prints their paths. The same checkout and the same Go make
# the same bytes.
#   pack.sh BIN OUT FORMAT...    FORMAT: deb, rpm or tar
# The variables of stage.sh and nfpm.sh apply.
set -euo pipefail
here=$(realpath "$(dirname "$0")")
mkdir -p "$2"
bin=$1 out=$(realpath "$2")
shift 2
export LC_ALL=C TZ=UTC
umask 022

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/root"
"$here/stage.sh" "$bin" "$work/root"
cd "$work"
ln -s "$here" packaging
read -r version arch <root/usr/share/stellar/release
SOURCE_DATE_EPOCH=$(stat -c %Y root)
export SOURCE_DATE_EPOCH PACKAGE_VERSION=$version PACKAGE_ARCH=${arch/%arm/arm7}
# rpm removes only the directories that a package lists.
{
  cat packaging/nfpm.yaml
  (cd root && find etc/stellar usr/lib/stellar usr/share/stellar usr/share/doc/stellar -type d -printf '  - {dst: "/%p", type: dir, packager: rpm}\n' | sort)
} >nfpm.yaml

for format; do
  case $format in
  deb | rpm)
    nfpm=$("$here/nfpm.sh")
    "$nfpm" package --config nfpm.yaml --packager "$format" --target "$out" | sed -n 's/^created package: //p'
    ;;
  tar)
    name=stellar_${version}_linux_$arch
    ln -s usr/lib/stellar/setup root/setup
    tar --create --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner=0 --group=0 --numeric-owner --transform="s/^root/$name/S" root |
      gzip -n >"$out/$name.tar.gz"
    rm root/setup
    echo "$out/$name.tar.gz"
    ;;
  *) echo "pack: unknown format $format; use deb, rpm or tar" >&2 && exit 2 ;;
  esac
done
