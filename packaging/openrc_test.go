//go:build release

package packaging

import (
	"errors"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
)

// openRCMachine turns a bed into a machine like Alpine Linux: it has OpenRC and BusyBox's tools, and none of systemd's.
// OpenRC kills all processes of a stopped service there, unless the service forbids that.
const openRCMachine = `tar -C /mnt -c . | tar -C / -x --keep-directory-symlink; ldconfig
useradd -m -s /bin/bash admin
rm -rf /etc/init.d/* /etc/runlevels /usr/bin/systemctl /usr/bin/systemd-*
for tool in cmp cut find grep gzip mktemp readlink renice sed sha256sum sort tar tr; do ln -sf "$(command -v busybox)" /usr/bin/$tool; done
ip link add eth0 type veth peer name wire; ip link set wire up; ip link set eth0 up
ip address add 192.0.2.1/24 dev eth0; ip route add default via 192.0.2.254
busybox httpd -p 127.0.0.1:8000 -h /srv
mkdir -p /run/openrc /etc/runlevels/default /etc/runlevels/off; touch /run/openrc/softlevel /etc/insserv.conf
echo rc_cgroup_cleanup=YES >>/etc/rc.conf
printf '#!/sbin/openrc-run\nsupervisor=supervise-daemon\ncommand=/usr/bin/containerd\nstart_pre() { stellar version >/run/seen-by-containerd 2>&1 || true; }\n' >/etc/init.d/containerd
printf '#!/sbin/openrc-run\nstart() { stellar version >/run/seen-by-docker 2>&1 || true; }\n' >/etc/init.d/docker
chmod +x /etc/init.d/*; rc-update add containerd default; rc-update add docker default; openrc default`

// bootOpenRC starts an openRCMachine that serves the releases to itself.
func bootOpenRC(t *testing.T) *bed {
	t.Helper()
	need.Root(t)
	need.Programs(t, "busybox", "curl", "pgrep")
	b := startBed(t, "sh", "BED_NO_SYSTEMD=1", "BED_MOUNTS="+must(t, releases)+":/srv\n"+testx.Unpacked(t, "openrc")+":/mnt")
	b.env = []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "TMPDIR=/tmp"}
	b.run("sh", "-ec", openRCMachine)
	return b
}

// pidsOf returns the bed's processes that run the given command of stellar.
func (b *bed) pidsOf(command string) string {
	out, _ := b.try("pgrep", "-f", "^/usr/bin/stellar "+command) // It fails if there is none.
	return strings.TrimSpace(out)
}

// TestOpenRC installs, restarts, upgrades and removes Stellar on a machine with OpenRC.
func TestOpenRC(t *testing.T) {
	t.Parallel()
	b := bootOpenRC(t)
	install := func(version string) string { return strings.Replace(installCommand(version), "sudo ", "", 1) }
	sh := func(script string) { t.Helper(); t.Logf("# %s\n%s", script, b.run("sh", "-ec", script)) }
	sh(install(oldVersion) + "; stellar cluster init; stellar status --wait")
	sh("usermod -aG stellar admin; su admin -c 'stellar node ls'")

	dns := b.pidsOf("dns serve")
	for _, step := range []struct {
		script   string
		restarts bool
	}{
		{install(oldVersion), false},
		{"rc-service stellar reload; rc-service containerd restart", false},
		{"rc-service stellar restart", true},
		{"rc-service stellar stop; stellar version | grep 'no answer'; rc-service stellar start", true},
		{"kill -KILL $(pgrep -f '^/usr/bin/stellar agent')", true},
		{"openrc off; openrc default; for engine in containerd docker; do grep 'Agent: *v0' /run/seen-by-$engine; done", true},
		{install(newVersion) + "; grep ^0.2.0 /usr/share/stellar/release", true},
	} {
		agent := b.pidsOf("agent")
		sh(step.script + "; stellar wait ready")
		if now := b.pidsOf("agent"); (now != agent) != step.restarts {
			t.Errorf("%s: the agent was process %q and is %q; want a restart: %t", step.script, agent, now, step.restarts)
		}
		if now := b.pidsOf("dns serve"); now == "" || now != dns {
			t.Fatalf("%s: the DNS server was process %q and is %q", step.script, dns, now)
		}
	}

	t.Log("the agent starts before a Docker in the runlevel boot, and does not wait for the containerd of a later runlevel")
	sh("mkdir -p /etc/runlevels/boot; rc-update add docker boot; rc-service stellar restart 2>&1 | grep 'rc-update add stellar boot'")
	sh("rc-update add stellar boot; for s in docker stellar containerd; do rc-service $s stop; done; rm /run/seen-by-docker")
	sh("openrc boot; grep 'Agent: *v0' /run/seen-by-docker; if rc-service containerd status; then false; fi")
	sh("stellar wait ready --ignore-containerd; openrc default; stellar wait ready")

	sh(`/usr/lib/stellar/setup uninstall; test ! -e /etc/init.d/stellar; test -z "$(find /etc/runlevels -name stellar)"`)
	wait.Until(t, "the agent and the DNS server end", func() error {
		if pids := b.pidsOf(""); pids != "" {
			return errors.New(pids)
		}
		return nil
	})
	// Docker is still in the runlevel boot, so a new installation adds the agent there.
	sh(install(newVersion) + "; stellar status --wait; test -L /etc/runlevels/boot/stellar")
	sh(`/usr/lib/stellar/setup uninstall --purge; test ! -e /var/lib/stellar; test ! -e /var/log/stellar.log; test -z "$(nft list tables | grep stellar)"`)

	t.Log("a script of the machine's owner is used and kept")
	sh(`printf '#!/sbin/openrc-run\nsupervisor=supervise-daemon\ncommand=/usr/bin/stellar\ncommand_args=agent\n' | tee /tmp/own >/etc/init.d/stellar
		chmod +x /etc/init.d/stellar; ` + install(newVersion) + "; /usr/lib/stellar/setup uninstall; cmp /tmp/own /etc/init.d/stellar; rm /etc/init.d/stellar")

	t.Log("without a service manager, the commands that install.sh prints install Stellar")
	sh("cd /tmp; mv /run/openrc/softlevel .; " + install(newVersion) + " 2>&1 | sed -n 's/sudo //; s/^  //p' | sh -e")
	sh("/usr/bin/stellar agent --init >/dev/null 2>&1 & stellar wait ready")

	t.Log("OpenRC starts no second agent beside that one")
	sh("mv /tmp/softlevel /run/openrc; " + install(newVersion) + " 2>&1 | grep 'outside OpenRC'")
}
