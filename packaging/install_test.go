//go:build release

package packaging

import (
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx/wait"
)

// TestInstall follows a machine's life with the package: the README's first
// commands, upgrade, removal, purge. What runs keeps its network through all but
// the last, which leaves nothing.
func TestInstall(t *testing.T) {
	t.Parallel()
	b := boot(t)
	new := b.put(packageOf(t, newVersion, "deb"))
	b.registry()
	before := b.traces()
	container, addr, ready := b.follow(readmeCommands(t))
	if ready != "held" {
		t.Errorf("READY is %q under the unit's restrictions, want held", ready)
	}
	if page := b.run("busybox", "wget", "-q", "-O", "-", "http://"+addr+"/"); page != served {
		t.Errorf("the web server at %s says %q", addr, page)
	}
	if log := b.run("journalctl", "-u", "stellar", "-o", "cat"); strings.Contains(log, "keeps its own resolv.conf") {
		t.Error("the unit keeps the agent from telling containers where names are")
	}
	if status, _ := b.try("stellar", "status"); !strings.Contains(status, "answering at 10.64.0.1") {
		t.Errorf("the packaged DNS server does not answer:\n%s", status)
	}
	b.installed()

	lossless := func(what string, do func()) {
		t.Helper()
		stop := b.pings(addr)
		do()
		sent, answered := stop()
		t.Logf("%s: %d of %d pings answered", what, answered, sent)
		if sent < 5 || answered != sent {
			t.Errorf("%s: %d of %d pings answered", what, answered, sent)
		}
	}
	old := b.pidOfAgent()
	b.run("sh", "-c", "echo '# mine' >>/etc/stellar/config.toml")
	// Earlier versions made /opt/cni/bin without the plugins of others: nerdctl, which
	// looks in no other folder then, found none.
	b.run("stellar", "cni", "install")
	b.run("find", "/opt/cni/bin", "-type", "l", "-delete")
	lossless("upgrade", func() { b.run("apt-get", "install", "-y", "-q", new) })
	b.run("test", "-x", "/opt/cni/bin/bridge")
	if b.pidOfAgent() == old {
		t.Error("the agent of the old version still runs after the upgrade")
	}
	if a, _ := b.await(container); a != addr {
		t.Errorf("address %s after the upgrade, want %s", a, addr)
	}
	if text := b.run("cat", "/etc/stellar/config.toml"); !strings.Contains(text, "# mine") {
		t.Error("the upgrade replaced the operator's configuration")
	}
	lossless("removal", func() {
		if out := b.run("apt-get", "remove", "-y", "-q", "stellar"); strings.Contains(out, exitWarning) {
			t.Errorf("the removal warns although no network has an exit:\n%s", out)
		}
	})
	if _, err := b.try("systemctl", "is-active", "stellar"); err == nil {
		t.Error("the agent runs after the removal")
	}
	lossless("installed again", func() { b.run("apt-get", "install", "-y", "-q", new) })
	if a, r := b.await(container); a != addr || r != "adopted" {
		t.Errorf("endpoint %s %s after removal and installation, want %s adopted", a, r, addr)
	}
	b.removesWithExit("sudo apt purge stellar", "apt-get", "remove", "-y", "-q", "stellar")
	b.run("apt-get", "purge", "-y", "-q", "stellar")
	b.run("ctr", "task", "kill", "-s", "KILL", container)
	wait.Until(t, "the container ends", func() error {
		_, err := b.try("ctr", "task", "rm", container)
		return err
	})
	b.run("ctr", "container", "rm", container)
	b.same(before, b.traces())
}

func (b *bed) pidOfAgent() string {
	b.t.Helper()
	return b.run("systemctl", "show", "-P", "MainPID", "stellar")
}

const exitWarning = "the exit's lock stays"

// removesWithExit gives the node the saved exits of a real agent, and runs a removal. Its warning must name the purge.
func (b *bed) removesWithExit(purge string, removal ...string) {
	b.t.Helper()
	b.run("systemctl", "stop", "stellar")
	b.run("cp", b.put("../testdata/raft/a5a7b7d8/b/exits.json"), "/var/lib/stellar/")
	if out := b.run(removal...); !strings.Contains(out, exitWarning) || !strings.Contains(out, purge) {
		b.t.Errorf("the removal does not say that %q ends the exit's lock:\n%s", purge, out)
	}
}
