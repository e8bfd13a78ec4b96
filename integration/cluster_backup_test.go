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

// restoredHome is a home with two machines behind a NAT, whose server was restored from a backup.
type restoredHome struct {
	server, b, c *node
	backup       string            // the file, which does not know c
	addresses    map[string]string // of the containers "one" on b and "two" on c
	took         time.Duration     // from the command until the containers had names and routes everywhere
}

// restoreLostServer loses the only server of a home with two machines, and restores its backup on
// a fresh machine at the same address.
func restoreLostServer(t testing.TB) restoredHome {
	t.Helper()
	in := newLab(t)
	home := in.newSite(10)
	server := in.newNode(nodeOptions{}).atPublic(1)
	b, c := in.newNode(nodeOptions{}).atSite(home, 12), in.newNode(nodeOptions{}).atSite(home, 13)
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
	b.takes("direct", c)
	c.takes("direct", b)
	b.awaitPacket("one", addresses["two"])
	lost := b.pinging("one", addresses["two"])
	server.powerOff()

	fresh := in.newNode(nodeOptions{}).atPublic(1)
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
	for id, m := range map[string]*node{"one": b, "two": c, "three": fresh} {
		resolver := m.asker(id)
		for name, address := range addresses {
			resolver.becomes(name+".default.stellar.internal", address)
			m.awaitPacket(id, address)
		}
	}
	took := time.Since(began)

	// The backup has the lease and the name of a container that was lost with the server.
	for id, m := range map[string]*node{"one": b, "three": fresh} {
		m.asker(id).becomes("gone.default.stellar.internal")
	}
	fresh.awaitRestored()
	wantNoLoss(t, "between survivors on a direct path", lost)
	laptop.reaches(fresh, addresses["two"])
	if out := fresh.cli("node", "ls", "-o", "name"); out != "a\nb\nc\n" {
		t.Errorf("members:\n%s", out)
	}
	fresh.refuses(7, "already is control node a", "cluster", "restore", file)
	return restoredHome{fresh, b, c, file, addresses, took}
}

// restoreAfterMove moves the cluster to another server, so that the backup's node is removed. That server is lost too,
// and the old backup is restored on a machine that can dial no survivor.
func (h restoredHome) restoreAfterMove() {
	in, b, c := h.server.lab, h.b, h.c
	next, last := in.newNode(nodeOptions{}).atPublic(4), in.newNode(nodeOptions{}).atPublic(5)
	next.startAgent()
	next.joinAt(h.server, "192.0.2.1")
	h.server.cli("cluster", "leave", "--force", "--yes")
	for _, m := range []*node{b, c} {
		m.awaitStatus("follows " + next.name)
	}
	sameState(in.t, []*node{next, b, c})
	h.server.powerOff() // Otherwise it reports its own removal.
	lost := b.pinging("one", h.addresses["two"])

	last.startAgent()
	if out := last.cli("cluster", "restore", h.backup, "--wait", "0s"); !strings.Contains(out, "stellar cluster join 192.0.2.5:9640") {
		in.t.Errorf("the command for the other nodes is not named:\n%s", out)
	}
	b.refuses(7, "still runs: "+next.name, "cluster", "join", "192.0.2.5:9640")
	next.powerOff()
	b.eventually("b accepts the restored server", func() error {
		_, err := b.run("cluster", "join", "192.0.2.5:9640")
		return err
	})
	// The reclaim also waits for the lost server, of which b reports. c learns the new address from b.
	last.awaitStatus("no answer yet from " + next.name + ", which joined after the backup;")
	c.awaitStatus("follows a")
	last.cli("cluster", "end-reclaim", "--yes")
	last.awaitRestored()
	sameState(in.t, []*node{last, b, c})
	if out := last.cli("node", "ls", "-o", "name"); out != "a\nb\nc\n" {
		in.t.Errorf("members:\n%s", out)
	}
	four := last.serve("four", "hostname", "four").Address
	b.asker("one").becomes("four.default.stellar.internal", four)
	b.awaitPacket("one", four)
	last.awaitPacket("four", h.addresses["two"])
	wantNoLoss(in.t, "between survivors, while the server takes a new ID", lost)
}

func TestClusterBackupRestore(t *testing.T) {
	t.Parallel()
	home := restoreLostServer(t)
	t.Logf("names and routes after %s", home.took.Round(time.Millisecond))
	home.restoreAfterMove()
}
