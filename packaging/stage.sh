#!/usr/bin/env bash
# Lays out the files of an installation, for the packages and for `make install`.
#   stage.sh BIN ROOT    BIN: the built programs; ROOT: an empty directory
# VERSION is the programs' version. SOURCE_DATE_EPOCH (seconds) defaults to the commit's time. For
# programs of another architecture, ARCH names it (as GOARCH), and STELLAR is a stellar that runs here.
set -euo pipefail
bin=$(realpath "$1") root=$(realpath "$2") stellar=$(realpath "${STELLAR:-$1/stellar}")
cd "$(dirname "$0")/.."
export LC_ALL=C TZ=UTC
umask 022

# With explicit directories git accepts a checkout of another user.
repo() { git --git-dir=.git --work-tree=. "$@" 2>/dev/null; }
: "${VERSION:?the Makefile sets it}"
: "${SOURCE_DATE_EPOCH:=$(repo log -1 --format=%ct || echo 0)}"
: "${ARCH:=$("$stellar" version --timeout 1ns | sed -n 's|^Client:.* linux/\([a-z0-9]*\).*|\1|p')}"
export SOURCE_DATE_EPOCH

# v1.2.3 → 1.2.3. v1.3.0-rc.1 → 1.3.0~rc.1, which is earlier than 1.3.0.
# v1.2.3+abc → 1.2.3+TIME.abc, so that the commit's time orders the builds of one release.
package_version() {
  local release=${1%%+*} build=
  release=${release#v}
  [[ $1 != *+* ]] || build=+$(date -u -d "@$SOURCE_DATE_EPOCH" +%Y%m%d%H%M%S).${1#*+}
  echo "${release/-/\~}$build" | tr -- '-' '.'
}
version=$(package_version "$VERSION")

doc=usr/share/doc/stellar
file() { install -D -m "$1" "$2" "$root/$3"; } # mode, from, to
gz() { gzip -9n >"$root/$1" && chmod 644 "$root/$1"; }

file 755 "$bin/stellar" usr/bin/stellar
file 755 "$bin/stellar-runc" usr/bin/stellar-runc
file 755 "$bin/stellar-cni" usr/lib/stellar/stellar-cni
file 755 "$bin/stellar-cni-ipam" usr/lib/stellar/stellar-cni-ipam

file 644 packaging/systemd/stellar.service usr/lib/systemd/system/stellar.service
file 644 packaging/systemd/stellar-dns.service usr/lib/systemd/system/stellar-dns.service
file 644 packaging/systemd/stellar-online.service usr/lib/systemd/system/stellar-online.service
file 755 packaging/systemd/raise-limits usr/lib/stellar/raise-limits
file 755 packaging/setup usr/lib/stellar/setup
file 644 packaging/systemd/10-stellar.network usr/lib/systemd/network/10-stellar.network
file 644 packaging/systemd/10-stellar.link usr/lib/systemd/network/10-stellar.link
file 644 packaging/systemd/10-stellar-networkd.conf usr/lib/systemd/networkd.conf.d/10-stellar.conf
file 644 packaging/systemd/10-stellar-nm.conf usr/lib/NetworkManager/conf.d/10-stellar.conf
file 644 packaging/systemd/stellar.tmpfiles usr/lib/tmpfiles.d/stellar.conf
file 644 packaging/systemd/stellar.sysusers usr/lib/sysusers.d/stellar.conf
file 644 packaging/systemd/rt_protos.conf etc/iproute2/rt_protos.d/stellar.conf
file 644 packaging/openrc/stellar usr/share/stellar/openrc/stellar
file 644 packaging/grafana/stellar.json usr/share/stellar/grafana/stellar.json
file 644 packaging/prometheus/stellar.rules.yaml usr/share/stellar/prometheus/stellar.rules.yaml
# Not below /usr/share/doc, which minimal images drop. Files that git does not track may hold passwords.
{ repo ls-files examples || find examples -type f ! -name .env; } | while read -r f; do
  file 644 "$f" "usr/share/stellar/$f"
  [[ $f != *.md ]] || sed -i "s|](\.\./\.\./docs/|](/$doc/|g" "$root/usr/share/stellar/$f"
done
"$stellar" agent config default >"$root/config.toml"
file 644 "$root/config.toml" etc/stellar/config.toml
file 644 "$root/config.toml" $doc/examples/config.toml
rm "$root/config.toml"

mkdir -p "$root"/usr/share/{bash-completion/completions,zsh/vendor-completions,fish/vendor_completions.d,man/man1,man/man5}
"$stellar" completion bash >"$root/usr/share/bash-completion/completions/stellar"
"$stellar" completion zsh >"$root/usr/share/zsh/vendor-completions/_stellar"
"$stellar" completion fish >"$root/usr/share/fish/vendor_completions.d/stellar.fish"

pages=$(mktemp -d)
trap 'rm -rf "$pages"' EXIT
"$stellar" man "$pages"
cp packaging/deb/stellar-runc.1 "$pages"
for page in "$pages"/*; do
  gz "usr/share/man/man${page##*.}/${page##*/}.gz" <"$page"
done

file 644 packaging/deb/copyright $doc/copyright
# Here the pages of docs are beside the README, and the repository's other files are not.
sed -E 's/\]\(docs\//](/g; s|\]\(examples/|](/usr/share/stellar/examples/|g; s/\[([^]]+)\]\([A-Z]+\.md\)/\1/g' README.md >"$root/README.md"
file 644 "$root/README.md" $doc/README.md
rm "$root/README.md"
find docs -name '*.md' -printf '%P\n' | while read -r f; do file 644 "docs/$f" "$doc/$f"; done
gz $doc/changelog.gz <<END
stellar ($version) unstable; urgency=medium

  * Version $VERSION of Stellar.

 -- The Stellar authors <maintainers@stellar.io>  $(date -R -u -d "@$SOURCE_DATE_EPOCH")
END

# setup and `stellar node add` read these two. The release is last in the list, and so is installed last.
share=usr/share/stellar
files=$(find "$root" -type f -printf '%P\n' | sort)
printf '%s\n' "$files" $share/files $share/release >"$root/$share/files"
echo "$version ${ARCH:?}" >"$root/$share/release"
find "$root" -type d -exec chmod 755 {} +
find "$root" -exec touch -h -d "@$SOURCE_DATE_EPOCH" {} +
