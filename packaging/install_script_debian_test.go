//go:build release

package packaging

import (
	"bufio"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
)

// releasesURL is a web server on the machine's loopback, with one directory for each version.
const releasesURL = "http://127.0.0.1:8000/"

// installCommand is the manual's command for a version.
func installCommand(version string) string {
	return "curl -fsSL " + releasesURL + version + "/install.sh | sudo sh"
}

// aptSource is a directory from which apt on the fresh Debian can install containerd, nftables, curl and Docker.
var aptSource = sync.OnceValues(func() (string, error) {
	root, err := freshRoot()
	if err != nil {
		return "", err
	}
	const script = `mkdir -p "$0/partial"; cd "$0"
		apt-get install -y -qq --download-only --no-install-recommends -o Dir::State::status="$1/var/lib/dpkg/status" -o Dir::Cache::archives="$PWD" -o Debug::NoLocking=1 curl docker.io
		apt-get download containerd runc nftables; for deb in *%*; do [ ! -e "$deb" ] || mv "$deb" "$(echo "$deb" | tr % .)"; done
		for deb in *.deb; do dpkg-deb -f "$deb"; printf 'Filename: ./%s\nSize: %s\nSHA256: %.64s\n\n' "$deb" "$(stat -c %s "$deb")" "$(sha256sum "$deb")"; done >Packages`
	dir := filepath.Join(sharedDir, "apt")
	_, err = run(".", nil, "sh", "-ec", script, dir, root)
	return dir, err
})

// bareDebian boots a fresh Debian without Go, containerd and nftables. It has no network, and serves the releases to itself.
func bareDebian(t *testing.T) *bed {
	t.Helper()
	need.Root(t)
	need.Programs(t, "debootstrap", "busybox")
	b := bootSystemd(t, "BED_ROOT="+must(t, freshRoot), "BED_MOUNTS="+must(t, releases)+":/srv/www\n"+must(t, aptSource)+":/srv/apt")
	b.env = []string{"PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root", "TMPDIR=/tmp"}
	busybox, _ := exec.LookPath("busybox") // need has found it.
	b.run("sh", "-ec", `ip link add eth0 type veth peer name wire; ip link set wire up; ip link set eth0 up
		ip address add 192.0.2.1/24 dev eth0; ip route add default via 192.0.2.254; echo '127.0.0.1 localhost bed' >/etc/hosts
		useradd -m -s /bin/bash admin; echo 'admin ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/admin
		rm -f /etc/apt/sources.list.d/*; echo 'deb [trusted=yes] copy:/srv/apt ./' >/etc/apt/sources.list
		dpkg --purge containerd runc nftables; apt-get update; apt-get install -y --no-install-recommends curl; rm -r /var/lib/apt/lists/*
		mkdir /var/lib/docker; mount -t tmpfs tmpfs /var/lib/docker
		$0 httpd -p 127.0.0.1:8000 -h /srv/www`, b.put(busybox))
	return b
}

// TestInstallScript installs behind apt's locks, upgrades a member, and purges.
func TestInstallScript(t *testing.T) {
	t.Parallel()
	b := bareDebian(t)
	b.typesLogged(1, strings.Replace(installCommand(newVersion), "sudo ", "", 1), installCommand(newVersion))
	b.typesLocked(installCommand(candidateVersion), "/var/lib/apt/lists/lock", "/var/lib/dpkg/lock-frontend", "/var/cache/apt/archives/lock")
	agent := b.pidOfAgent()
	b.typesLogged(0, installCommand(candidateVersion), "sudo stellar cluster init")
	if b.pidOfAgent() != agent {
		t.Error("the same version has restarted the agent")
	}
	b.types("sudo stellar cluster init; sudo nft list ruleset; cp -r /usr/share/stellar/examples/blog .; test -f blog/compose.yaml")

	b.typesLogged(0, installCommand(newVersion), "sudo stellar status --wait")
	b.types("sudo stellar status --wait")
	b.typesLogged(1, installCommand(candidateVersion), "newer")
	if got := b.run("dpkg-query", "--show", "stellar"); got != "stellar\t0.2.0\n" || b.pidOfAgent() == agent {
		t.Errorf("after the upgrade: %q, and the agent %s was %s", got, b.pidOfAgent(), agent)
	}
	b.run("sh", "-ec", "apt-get purge -y stellar; test ! -e /usr/share/stellar")

	t.Log("the archive, by BusyBox's wget, where there is no package manager")
	b.run("sh", "-ec", "rm /usr/bin/curl /usr/bin/apt-get; cp /var/lib/stellar-bed/busybox /usr/bin/wget")
	b.typesLogged(0, "wget -qO- "+releasesURL+"v0.2.0/install.sh | sudo sh", "_linux_", "sudo stellar cluster init")
	b.types("test -f /usr/share/stellar/examples/blog/compose.yaml; sudo /usr/lib/stellar/setup uninstall --purge; test ! -e /usr/share/stellar")
}

// TestInstallScriptRPM installs and upgrades with a real rpm that demands signatures, as version 6 does.
func TestInstallScriptRPM(t *testing.T) {
	t.Parallel()
	b := bareDebian(t)
	// The script chooses the .rpm if apt is missing and rpm's database lists rpm itself.
	dir := t.TempDir()
	const pack = `echo '{name: rpm, arch: all, version: 6.0.0}' | "$(./nfpm.sh)" package --config - --target "$0/rpm.rpm"`
	if _, err := run(".", nil, "sh", "-ec", pack, dir); err != nil {
		t.Fatal(err)
	}
	b.run("sh", "-ec", `apt-get update; apt-get install -y containerd nftables; systemctl start containerd; rm /usr/bin/apt-get
		rpm -i "$0"; mkdir -p /etc/rpm; echo '%_pkgverify_level all' >/etc/rpm/macros.verify`, b.put(dir+"/rpm.rpm"))

	b.typesLogged(0, installCommand(candidateVersion), ".rpm", "sudo stellar cluster init")
	b.typesLogged(0, installCommand(candidateVersion), "already installed")
	b.types("sudo stellar cluster init; test -f /usr/share/stellar/examples/blog/compose.yaml")
	agent := b.pidOfAgent()
	b.typesLogged(0, installCommand(newVersion), "sudo stellar status --wait")
	b.types("sudo stellar status --wait")
	b.typesLogged(1, installCommand(candidateVersion), "newer")
	if got := b.run("rpm", "-q", "--queryformat", "%{VERSION}", "stellar"); got != "0.2.0" || b.pidOfAgent() == agent {
		t.Errorf("after the upgrade: %q, and the agent %s was %s", got, b.pidOfAgent(), agent)
	}
	b.removesWithExit("sudo /usr/lib/stellar/setup purge", "rpm", "-e", "stellar")
	b.typesLogged(0, installCommand(newVersion))
	b.run("sh", "-ec", "/usr/lib/stellar/setup purge; rpm -e stellar; test ! -e /usr/share/stellar")
}

// typesLocked runs a script while it holds locks of apt. It releases each when the script names it.
func (b *bed) typesLocked(script string, locks ...string) {
	b.t.Helper()
	held := map[string]*os.File{}
	for _, path := range locks {
		file, err := os.Create(b.path(path))
		if err == nil {
			err = unix.FcntlFlock(file.Fd(), unix.F_SETLK, &unix.Flock_t{Type: unix.F_WRLCK})
		}
		if err != nil {
			b.t.Fatal(err)
		}
		held[path] = file
	}
	cmd := b.command(b.t.Context(), asAdmin(script+" 2>&1")...)
	out, err := cmd.StdoutPipe()
	if err := errors.Join(err, cmd.Start()); err != nil {
		b.t.Fatal(err)
	}
	for lines := bufio.NewScanner(out); lines.Scan(); {
		b.t.Log(lines.Text())
		for path, file := range held {
			if strings.Contains(lines.Text(), path) {
				err = errors.Join(err, file.Close())
				delete(held, path)
			}
		}
	}
	if err := errors.Join(err, cmd.Wait()); err != nil || len(held) > 0 {
		b.t.Fatalf("%s: %v; it has not waited for %v", script, err, held)
	}
}

// repackDocker replaces Debian's Docker with stand-ins for another vendor's two packages, $0 and $1. They
// have Debian's programs, and the relations of Docker's containerd.io.
const repackDocker = `cd /root
	for deb in containerd runc; do dpkg-deb -x /srv/apt/${deb}_*.deb $0; done; dpkg-deb -x /srv/apt/docker.io_*.deb $1
	mkdir $0/DEBIAN $1/DEBIAN
	control() { printf 'Package: %s\nVersion: 1.6.20-1\nArchitecture: all\nMaintainer: none\nDescription: stand-in\n%b\n' "$1" "$2" >$1/DEBIAN/control; dpkg-deb -Znone -b $1; }
	control $0 'Provides: containerd, runc\nConflicts: containerd, runc\nReplaces: containerd, runc'
	control $1 "Depends: $0, libdevmapper1.02.1"
	apt-get install -y ./$0.deb ./$1.deb; groupadd docker; systemctl daemon-reload; systemctl start containerd docker`

// unpackDocker installs Docker without packages. Its dockerd starts a containerd of its own.
const unpackDocker = `cd /root; apt-get install -y libdevmapper1.02.1
	for deb in containerd runc docker.io; do dpkg-deb -x /srv/apt/${deb}_*.deb root; done
	cp root/usr/bin/* root/usr/sbin/* /usr/local/bin || true
	systemd-run --unit docker --property Type=notify --property Delegate=yes /usr/local/bin/dockerd`

// TestInstallScriptBesideDocker: Docker's packages, processes and containers stay as they are, and a new
// container with the label gets a network.
func TestInstallScriptBesideDocker(t *testing.T) {
	t.Parallel()
	for name, install := range map[string][]string{
		"docker.io":        {"apt-get install -y --no-install-recommends docker.io; systemctl start docker"},
		"containerd.io":    {repackDocker, "containerd.io", "docker-ce"},
		"moby-containerd":  {repackDocker, "moby-containerd", "moby-engine"},
		"without packages": {unpackDocker},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := bareDebian(t)
			b.run("apt-get", "update")
			b.run(append([]string{"sh", "-ec"}, install...)...)
			b.run("sh", "-ec", "tar -C /var/lib/stellar-bed -c busybox | docker import - busybox")
			b.run("docker", "run", "-d", "--name", "old", "busybox", "/busybox", "sleep", "3600")
			const state = `dpkg-query --show | grep -E 'docker|containerd|runc|moby'; pgrep -x dockerd; pgrep -x containerd; docker inspect -f '{{.State.Pid}}' old`
			before := b.run("sh", "-c", state)

			out := b.types(installCommand(newVersion))
			t.Log(out)
			for line := range strings.Lines(out) {
				if strings.HasPrefix(line, "  sudo ") {
					b.types(line)
				}
			}
			b.types("sudo stellar cluster init")
			b.run("docker", "run", "-d", "--name", "new", "-l", "stellar.io/network=true", "busybox", "/busybox", "sleep", "3600")
			wait.Until(t, "the new container has an address", func() error {
				_, err := b.try("sh", "-c", "docker exec new /busybox ip address | grep -F ' 10.64.'")
				return err
			})
			if name != "without packages" { // By hand, apt also installs what the package recommends.
				b.run("sh", "-ec", "apt-get purge -y stellar; apt-get install -y /srv/www/v0.2.0/*.deb")
			}
			if after := b.run("sh", "-c", state); after != before {
				t.Errorf("Docker before:\n%safter:\n%s", before, after)
			}
		})
	}
}
