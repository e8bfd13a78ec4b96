#!/bin/sh
# Installs or upgrades Stellar from a release:
#   curl -fsSL ADDRESS/install.sh | sudo sh
# It downloads the .deb, the .rpm or the archive for this machine, and verifies it against the
# release's SHA256SUMS before it changes anything. It installs containerd only on a machine that has
# neither containerd nor Docker. STELLAR_DOWNLOAD_URL names another place with the release's files.

# The shell reads up to the closing brace before it runs anything, so a truncated script does nothing.
{
set -eu
umask 022
export LC_ALL=C PATH="$PATH:/usr/local/sbin:/usr/sbin:/sbin"

# `make dist DOWNLOAD_URL=…` fills this in.
stamped_url=''
# The longest wait for apt's locks, in seconds. A new machine often runs its own updates.
lock_timeout=600

warn() { echo "install.sh: $*" >&2; }
fail() {
	warn "$@"
	exit 1
}
has() { command -v "$1" >/dev/null; }

# older A B succeeds if version A is older than version B.
older() { [ "$(printf '%s\n' "$1" "$2" | sort -V | tail -n 1)" != "$1" ]; }

# check_machine refuses a machine that cannot run the agent, and sets arch and rpm_arch.
check_machine() {
	[ "$(uname -s)" = Linux ] || fail "Stellar needs Linux, and this machine runs $(uname -s)"
	case $(uname -m) in
	x86_64) arch=amd64 rpm_arch=x86_64 ;;
	aarch64) arch=arm64 rpm_arch=aarch64 ;;
	*) fail "there is no package for the architecture $(uname -m), only for x86_64 and aarch64; build Stellar in a clone of its repository with: sudo make install" ;;
	esac
	[ "$(id -u)" = 0 ] || fail "only root can install Stellar; type: $(command_line "$url")"
	! older "$(uname -r)" 5.10 || fail "Stellar needs Linux 5.10 or newer, and this is $(uname -r); upgrade the kernel"
	if has containerd; then
		found=$(containerd --version | cut -d ' ' -f 3)
		case ${found#v} in
		0.* | 1.[0-5].*) fail "Stellar needs containerd 1.6 or newer, and this is $found; upgrade containerd, or the Docker that it belongs to" ;;
		esac
	fi
	has curl || has wget || fail "install curl or wget first"
	has sha256sum || fail "install sha256sum first; it is part of coreutils"
}

# find_manager sets manager to the running service manager: systemd, openrc or none.
find_manager() {
	case $(systemctl is-system-running 2>/dev/null) in
	initializing | starting | running | degraded | maintenance)
		manager=systemd restart='systemctl restart stellar' show_log='journalctl -u stellar'
		;;
	*)
		manager=openrc restart='rc-service stellar restart' show_log='tail /var/log/stellar.log'
		[ -e /run/openrc/softlevel ] || manager=none
		;;
	esac
}

agent_runs() {
	case $manager in
	systemd) systemctl --quiet is-active stellar ;;
	openrc) rc-service stellar status >/dev/null 2>&1 ;;
	esac
}

# explain_archive ends the script on a machine where nothing would start the agent.
explain_archive() {
	fail "neither systemd nor OpenRC is running, so nothing would start the agent; nothing was changed. To install the archive by hand, type:
  mkdir -p stellar-archive && $(getter) $url/$name | tar -xzf - -C stellar-archive --strip-components 1
  sudo stellar-archive/setup install
Then have this machine run \"stellar agent\" as root at each boot, before containerd and Docker start."
}

# getter prints the command that writes a URL's content to standard output.
getter() { if has curl; then echo 'curl -fsSL'; else echo 'wget -qO-'; fi; }

# command_line URL prints the command that runs this script from URL.
command_line() {
	variable=
	[ "$1" = "$stamped_url" ] || variable=" STELLAR_DOWNLOAD_URL=$1"
	echo "$(getter) $1/install.sh | sudo$variable sh"
}

# choose_format sets format, and suffix to the end of the package's file name. Debian can have rpm and
# Fedora dpkg, so the package manager is the one that has installed itself.
choose_format() {
	if [ $manager != systemd ]; then
		format=tar
	elif [ -e /usr/bin/stellar ] && rpm -q stellar >/dev/null 2>&1; then
		format=rpm
	# A 64-bit kernel with a 32-bit distribution runs the programs, but dpkg refuses the package.
	elif uses_apt && [ "$(dpkg --print-architecture)" = "$arch" ]; then
		format=deb
	elif rpm -q rpm >/dev/null 2>&1; then
		format=rpm
	else
		format=tar
	fi
	[ $format != tar ] || { has tar && has gzip; } || fail "install tar and gzip first"
	case $format in
	deb) suffix=_$arch.deb ;;
	rpm) suffix=.$rpm_arch.rpm ;;
	tar) suffix=_linux_$arch.tar.gz ;;
	esac
}

uses_apt() { has apt-get && dpkg-query --show dpkg >/dev/null 2>&1; }

# fetch NAME downloads a file of the release into $tmp. On a terminal it shows a package's progress.
fetch() {
	from=$url/$1 to=$tmp/$1 progress=
	[ "$1" = SHA256SUMS ] || [ ! -t 2 ] || progress=yes
	if has curl; then
		if [ -n "$progress" ]; then set -- --progress-bar; else set -- --silent --show-error; fi
		curl "$@" --fail --location --connect-timeout 30 --speed-limit 1 --speed-time 60 --output "$to" "$from"
	elif wget --help 2>&1 | grep -q -e --show-progress; then
		wget --quiet ${progress:+--show-progress} --timeout 60 --tries 1 -O "$to" "$from"
	else # BusyBox
		wget -q -O "$to" "$from"
	fi || fail "cannot download $from; nothing was changed"
}

# find_package sets name to the package's file name, and line to its line in SHA256SUMS.
find_package() {
	fetch SHA256SUMS
	line=$(tr -d '\r' <"$tmp/SHA256SUMS" | grep -E "^[0-9a-f]{64} [ *]stellar[-_][-_.~+[:alnum:]]*$suffix\$") ||
		fail "$url/SHA256SUMS lists no file stellar*$suffix; nothing was changed"
	[ "$(echo "$line" | wc -l)" = 1 ] || fail "$url/SHA256SUMS lists several files stellar*$suffix; nothing was changed"
	name=${line##*[ *]}
}

# download sets file to the verified package, and version to its version.
download() {
	file=$tmp/$name
	echo "Downloading $url/$name"
	fetch "$name"
	[ "$(sha256sum <"$file" | cut -d ' ' -f 1)" = "${line%% *}" ] ||
		fail "the checksum of $name is wrong: the download is incomplete or damaged; nothing was changed"
	case $format in
	deb) version=$(dpkg-deb --field "$file" Version) ;;
	rpm) version=$(rpm -qp --nosignature --queryformat '%{VERSION}' "$file") ;;
	tar)
		mkdir "$tmp/root"
		tar -xzof "$file" -C "$tmp/root" --strip-components 1
		read -r version _ <"$tmp/root/usr/share/stellar/release"
		;;
	esac
}

# apt_get runs apt-get, and repeats it while another program holds one of apt's locks. apt's own
# option for that covers neither the lock of the package lists nor that of the downloads.
apt_get() {
	waited=0 status=0
	# Ubuntu's needrestart would restart services, containerd among them.
	until DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 apt-get -qq -o DPkg::Lock::Timeout=0 "$@" 2>"$tmp/stderr"; do
		lock=$(sed -n 's/^E: Could not get lock //p' "$tmp/stderr")
		[ -n "$lock" ] || { status=1 && break; }
		[ $waited -lt $lock_timeout ] || fail "apt is still locked after $waited s: $lock; run this script again later"
		[ $((waited % 10)) != 0 ] || echo "Waiting for apt's lock $lock"
		sleep 1
		waited=$((waited + 1))
	done
	grep -v '^debconf: delaying' "$tmp/stderr" >&2 || true
	return $status
}

# apt_install neither removes a package nor adds a recommended one, which could displace Docker's containerd.
apt_install() {
	apt_get install -y --no-remove --no-install-recommends -o Dpkg::Options::=--force-confold -o Dpkg::Use-Pty=0 "$@"
}

has_docker() { has dockerd || [ -d /run/docker/containerd ] || [ -e /snap/bin/docker ]; }
has_containerd() { has containerd || [ -S /run/containerd/containerd.sock ]; }

# install_requirements installs what is missing of containerd, nft and ip. The agent runs without the last two.
install_requirements() {
	set --
	has_containerd || has_docker || set -- containerd
	# Debian's containerd comes with a service only for systemd.
	[ $# = 0 ] || [ $manager = systemd ] || fail "install and start Docker, or containerd 1.6 or newer, and run this script again"
	has nft || set -- "$@" nftables
	has ip || if uses_apt; then set -- "$@" iproute2; else set -- "$@" iproute; fi
	[ $# != 0 ] || return 0
	if uses_apt; then
		echo "Installing from the distribution: $*"
		apt_get update || true # One broken source must not stop the installation.
		apt_install "$@"
	elif has dnf; then
		echo "Installing from the distribution: $*"
		dnf install -y -q "$@"
	else
		false
	fi || {
		[ "$1" != containerd ] || fail "cannot install containerd; install Docker, or containerd 1.6 or newer, and run this script again"
		warn "cannot install $*; Stellar runs, but some of its checks and hints need that"
	}
	[ "$1" != containerd ] || systemctl enable --quiet --now containerd
}

install_package() {
	export STELLAR_NO_HINT=1
	case $format in
	deb) apt_install "$file" ;;
	# The checksum is verified. Since version 6, rpm refuses an unsigned package by default.
	rpm) rpm -U --replacepkgs --nosignature "$file" ;;
	tar) sh "$tmp/root/usr/lib/stellar/setup" install ;;
	esac || fail "the installation has failed; correct the error above and run this script again"
	unset STELLAR_NO_HINT
	agent_runs || fail "Stellar $version is installed, but its agent does not run; see: sudo $show_log"
}

next_step() {
	config=/etc/stellar/config.toml own=/run/docker/containerd
	# A Docker that was installed without packages starts a containerd of its own.
	if [ -S $own/containerd.sock ] && grep -qs '^address = "/run/containerd/' $config; then
		echo "Docker runs its own containerd. First point the agent at it:"
		echo "  sudo sed -i 's|^address = \"/run/containerd|address = \"$own|; s|^state-dir = .*|state-dir = \"$own/daemon\"|' $config && sudo $restart"
	elif ! has_containerd && [ ! -S $own/containerd.sock ]; then
		warn "found no containerd; set its socket as address in the table [containerd] of $config"
	fi
	if [ -e /var/lib/stellar/tls/node.crt ]; then
		echo "Next, before you upgrade another machine:  sudo stellar status --wait"
	else
		/usr/lib/stellar/setup next
	fi
}

main() {
	url=${STELLAR_DOWNLOAD_URL:-$stamped_url}
	url=${url%/}
	[ -n "$url" ] || fail "this copy is not stamped with a download address; name the place of the release's files: $(command_line ADDRESS)"
	check_machine
	find_manager
	choose_format

	# Not /tmp, which systemd empties while the machine boots.
	tmp=$(mktemp -d "${TMPDIR:-/var/tmp}/stellar.XXXXXX")
	trap 'rm -rf "$tmp"' EXIT
	trap 'exit 1' HUP INT TERM
	chmod 755 "$tmp" # apt reads the package as the user _apt.
	find_package
	[ $manager != none ] || explain_archive
	download

	previous=
	[ ! -e /usr/share/stellar/release ] || read -r previous _ </usr/share/stellar/release
	if [ "$previous" = "$version" ] && agent_runs; then
		echo "Stellar $version is already installed."
	elif [ -n "$previous" ] && older "$version" "$previous"; then
		fail "Stellar $previous is installed, which is newer than $version; see \"Going back\" in /usr/share/doc/stellar/installation.md"
	else
		# An upgrade adds nothing that the operator has done without.
		[ -n "$previous" ] || install_requirements
		echo "Installing Stellar $version${previous:+ over $previous}"
		install_package
		echo "Stellar $version is running. The examples are in /usr/share/stellar/examples."
	fi
	next_step
}

# Standard input may be this script.
main </dev/null
}
