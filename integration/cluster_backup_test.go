package integration

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
)

// backup makes a backup of n and returns its path.
func (n *node) backup() string {
	n.t.Helper()
	file := filepath.Join(n.t.TempDir(), "backup")
	n.cli("cluster", "backup", file)
	if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
		n.t.Fatalf("the backup: %v, %v", info, err)
	}
	return file
}

// awaitRestored waits until the restored server n has ended reclaim by itself.
func (n *node) awaitRestored() {
	n.t.Helper()
	n.eventuallyAfter(15*time.Second, "the restore is finished", func() error {
		out, err := n.run("status")
		if err != nil || !strings.Contains(out, "\nleader ") || strings.Contains(out, "\nrestore ") || strings.Contains(out, "\nreclaim ") {
			return errors.New(out)
		}
		return nil
	})
}

// restoreLostServer loses the only server of a home with two machines, and restores its backup on
// a fresh machine at the same address. It returns the time from the command until the containers
// have names and routes everywhere.
func restoreLostServer(t testing.TB) time.Duration {
	t.Helper()
	in := newInternet(t)
	home := in.newSite(10)
	server := in.newMachine(nodeOptions{}).atPublic(1)
	b, c := in.newMachine(nodeOptions{}).atSite(home, 12), in.newMachine(nodeOptions{}).atSite(home, 13)
	server.startAgent("--init")
	server.awaitReady()
	b.startAgent()
	b.joinAt(server, "192.0.2.1")
	addresses := map[string]string{"one": b.serve("one", "hostname", "one").Address}
	gone := server.serve("gone", "hostname", "gone").Address
	b.asker("one").becomes("gone.default.stellar.internal", gone)
	laptopHost := testx.NewNetNS(t)
	in.connect(laptopHost, "eth0", 30)
	var access string
	server.eventually("a client is let in", func() (err error) {
		access, err = server.run("client", "add", "laptop")
		return err
	})
	laptop := newLaptop(t, laptopHost, access)
	file := server.backup()

	// The backup knows neither c nor its container.
	c.startAgent()
	c.joinAt(server, "192.0.2.1")
	addresses["two"] = c.serve("two", "hostname", "two").Address
	b.takes("direct", c.node)
	c.takes("direct", b.node)
	b.awaitPacket("one", addresses["two"])
	lost := b.pinging("one", addresses["two"])
	server.powerOff()

	fresh := in.newMachine(nodeOptions{}).atPublic(1)
	fresh.startAgent()
	began := time.Now()
	fresh.cli("cluster", "restore", file, "--wait", "0s")
	fresh.awaitReady()
	// This comes before the first container, whose start would also end the lease after a minute.
	fresh.eventually("the lost container's address is released", func() error {
		if out, err := fresh.run("ps"); err != nil || strings.Contains(out, gone) {
			return errors.Join(err, errors.New(out))
		}
		return nil
	})
	addresses["three"] = fresh.serve("three", "hostname", "three").Address
	for id, m := range map[string]*machine{"one": b, "two": c, "three": fresh} {
		resolver := m.asker(id)
		for name, address := range addresses {
			resolver.becomes(name+".default.stellar.internal", address)
			m.awaitPacket(id, address)
		}
	}
	took := time.Since(began)

	// The backup has the lease and the name of a container that was lost with the server.
	for id, m := range map[string]*machine{"one": b, "three": fresh} {
		m.asker(id).becomes("gone.default.stellar.internal")
	}
	fresh.awaitRestored()
	wantNoLoss(t, "between survivors on a direct path", lost)
	laptop.reaches(fresh.node, addresses["two"])
	if out := fresh.cli("node", "ls", "-o", "name"); out != "a\nb\nc\n" {
		t.Errorf("members:\n%s", out)
	}
	fresh.refuses(7, "already is server a", "cluster", "restore", file)
	return took
}

func TestClusterBackupRestore(t *testing.T) {
	t.Parallel()
	t.Logf("names and routes after %s", restoreLostServer(t).Round(time.Millisecond))
}
