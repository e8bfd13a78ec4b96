# shellcheck shell=sh
# Prints one KEY=VALUE a line about this machine, and changes nothing. $1 is a package version.
has() { command -v "$1" >/dev/null; }
echo "os=$(uname -s)"
echo "machine=$(uname -m)"
echo "kernel=$(uname -r)"
echo "hostname=$(uname -n)"
[ ! -d /run/systemd/system ] || echo systemd=yes
[ ! -e /run/openrc/softlevel ] || echo openrc=yes
for program in apt-get dnf rpm tar gzip nft; do ! has $program || echo "$program=yes"; done
if has containerd; then
	echo "containerd=$(containerd --version | cut -d ' ' -f 3)"
elif [ -S /run/containerd/containerd.sock ]; then
	echo containerd=unknown
fi

! has stellar || echo "stellar=$(stellar version -o name --timeout 1s 2>/dev/null)"
[ ! -e /usr/lib/stellar/installed ] || echo archive=yes
if [ -e /usr/share/stellar/release ]; then
	read -r release _ </usr/share/stellar/release
	echo "release=$release"
	[ "$(printf '%s\n' "$1" "$release" | sort -V | tail -n 1)" = "$1" ] || echo newer=yes
fi
# The data directory tells whose machine this is while no agent answers.
data=/var/lib/stellar
[ ! -e $data/node.json ] || echo "identity=$(tr -d '\n' <$data/node.json)"
[ ! -e $data/tls/node.crt ] || echo "certificate=$(tr '\n' '|' <$data/tls/node.crt)"
