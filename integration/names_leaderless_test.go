package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
)

// TestNamesWithoutLeader: with the only server away, a node's containers change, and both that
// node and its neighbour answer for them. Nothing is lost when agent and DNS server then start
// from disk without containerd.
func TestNamesWithoutLeader(t *testing.T) {
	t.Parallel()
	lan := testx.NewLAN(t, 3)
	server, b, c := newNode(t, lan, 0, nodeOptions{}), newNode(t, lan, 1, nodeOptions{}), newNode(t, lan, 2, nodeOptions{})
	server.startAgent("--init")
	server.awaitReady()
	server.cli("network", "create", "vault", "--internal")
	stopDNS := b.startDNS("")
	for _, n := range []*node{b, c} {
		n.startAgent()
		n.join(server, server.token("--role", "node"))
	}
	for _, n := range []*node{b, c} {
		n.runContainer(testx.Run{ID: "ask", Labels: map[string]string{"stellar.io/network": "vault", "stellar.io/hostname": "ask-" + n.name}})
	}
	b.await("ask", "attached")
	neighbour := c.await("ask", "attached")
	asks := []*asker{b.asker("ask"), c.asker("ask")}
	const inVault = ".vault.stellar.internal"
	start := func(id, state string, labels ...string) string {
		b.runContainer(testx.Run{ID: id, Labels: networked(append(labels, "network", "vault")...)})
		return b.await(id, state).Address
	}
	old := start("db-1", "attached", "hostname", "db")
	for _, ask := range asks {
		ask.becomes("db"+inVault, old)
		ask.becomes("ask-c"+inVault, neighbour.Address)
	}

	_ = server.stopAgent(syscall.SIGKILL)
	if err := b.containerd.Remove("default", "db-1"); err != nil {
		t.Fatal(err)
	}
	db := start("db-2", "provisional", "hostname", "db", "service", "sql", "aliases", "main")
	for _, ask := range asks {
		for _, name := range []string{"db", "sql", "main"} {
			ask.becomes(name+inVault, db)
		}
	}

	b.eventually("the zone is saved", func() error {
		zone, err := os.ReadFile(filepath.Join(b.dir, "zone.json"))
		if err == nil && !strings.Contains(string(zone), `"main"`) {
			err = fmt.Errorf("zone: %s", zone)
		}
		return err
	})
	_ = b.stopAgent(syscall.SIGKILL)
	stopDNS()
	if err := b.containerd.Stop(); err != nil {
		t.Fatal(err)
	}
	b.startDNS("")
	asks[0].becomes("sql"+inVault, db)
	stops := []func() (int, time.Duration){
		asks[0].another().always("sql"+inVault, db), asks[0].another().always("ask-c"+inVault, neighbour.Address),
		asks[1].another().always("main"+inVault, db),
	}
	defer func() {
		for _, stop := range stops {
			stop()
		}
	}()
	b.startAgent()
	c.runContainer(testx.Run{ID: "late", Labels: networked("network", "vault")})
	asks[0].becomes("late"+inVault, c.await("late", "provisional").Address) // b's agent feeds again

	server.startAgent()
	if err := b.containerd.Start(); err != nil {
		t.Fatal(err)
	}
	server.eventually("the names are replicated", func() error {
		if out, err := server.run("dns", "ls"); err != nil || !strings.Contains(out, "sql"+inVault) || !strings.Contains(out, "main"+inVault) {
			return fmt.Errorf("%w\n%s", err, out)
		}
		return nil
	})
}
