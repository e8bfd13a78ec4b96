package integration

import (
	"errors"
	"strings"
	"syscall"
	"testing"
)

// TestRecoveryKeepsHoldings: the only voter is recovered from a copy that lacks a network, the
// removal of a client and of a grant, a follower behind a NAT, and a member of Raft that restarts
// meanwhile. Both bring all of it back, and their containers keep addresses and names. The voter's own
// containers lose no packet, although the copy lacks one of them.
func TestRecoveryKeepsHoldings(t *testing.T) {
	t.Parallel()
	in := newLab(t)
	a, b, c := in.newNode(nodeOptions{}).atPublic(1), in.newNode(nodeOptions{}).atPublic(2), in.newNode(nodeOptions{}).atSite(in.newSite(10), 12)
	a.startAgent("--init")
	a.awaitReady()
	a.cli("network", "create", "staging")
	a.cli("network", "allow", "staging", "default", "--port", "tcp/22")
	a.eventually("a client is added", func() error { _, err := a.run("client", "add", "lost"); return err })
	before := a.start("a-before")
	recoverFromCopy := a.copyData()
	since := a.start("a-since")
	lost := a.pinging(before.Container, since.Address)
	b.startAgent()
	b.join(a, a.token("--role", "node"))
	c.startAgent()
	c.joinAt(a, "192.0.2.1")
	a.cli("client", "rm", "lost", "--yes")
	a.cli("network", "deny", "staging", "default")
	a.cli("network", "create", "late")
	running := map[*node][]endpoint{}
	for _, m := range []*node{b, c} {
		for _, network := range []string{"default", "staging", "late"} {
			running[m] = append(running[m], m.in(network, m.name+"-"+network))
		}
	}
	c.awaitPacket("c-late", running[b][2].Address)

	a.loseDisk()
	_ = b.stopAgent(syscall.SIGKILL)
	b.startAgent()
	recoverFromCopy()
	a.claimed(3)
	a.cli("cluster", "end-reclaim", "-y")
	a.kept([]endpoint{before, since})
	a.leased(before, since)
	wantNoLoss(t, "a copy is put back", lost)
	if out := a.cli("client", "ls") + a.cli("network", "grants"); strings.Contains(out, "lost") || strings.Contains(out, "tcp/22") {
		t.Errorf("revoked access is back:\n%s", out)
	}
	if out, _ := a.run("status"); !strings.Contains(out, "outside the cluster: late;") {
		t.Errorf("status does not name the network:\n%s", out)
	}
	for m, endpoints := range running {
		for _, was := range endpoints {
			if now := m.await(was.Container, "attached"); now.Address != was.Address || now.HostIfname != was.HostIfname {
				t.Errorf("%+v, was %+v", now, was)
			}
			a.eventually(was.Container+" has its name", func() error {
				if out := a.cli("dns", "ls"); !strings.Contains(out, was.Container+".") {
					return errors.New(out)
				}
				return nil
			})
		}
		m.awaitPacket(m.in("late", m.name+"-new").Container, a.in("late", "a-for-"+m.name).Address)
	}
	c.awaitPacket("c-late", running[b][2].Address)
	c.awaitPacket("c-staging", running[b][1].Address)
}
