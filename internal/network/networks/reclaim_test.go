package networks

import (
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore/holder"
)

// TestNewerNetworkSurvivesRecovery: a network that the recovered state lacks stays in force, also
// over a restart, until it is reclaimed; status then names it.
func TestNewerNetworkSurvivesRecovery(t *testing.T) {
	t.Parallel()
	c, dir := &cluster{t: t, state: state(t)}, t.TempDir()
	old, err := c.state.ForRestore(nil, 1)
	if err != nil {
		t.Fatal(err)
	}
	apply(t, c.state, staging)
	m, stop := c.start(dir)
	lease, err := m.Bind(t.Context(), holder.BindRequest{Owner: web("x"), Network: "staging"})
	if err != nil {
		t.Fatal(err)
	}
	c.mu.Lock()
	c.state = old
	c.mu.Unlock()
	m.Changed()
	m.Audit()
	c.until("the recovered state is followed", func() bool { return m.plan.Load().Generation == 2 })
	stop()
	m, stop = c.start(dir)
	defer stop()
	if _, held := m.Lookup(web("x")); !held || m.Gone(lease.Addr) || !slices.Contains(m.Names(), "staging") {
		t.Fatalf("networks %v, lease held: %t", m.Names(), held)
	}

	var commands []ipam.Command
	held := ipam.Holdings{Node: node, Networks: m.Unclaimed()}
	c.View(func(s *ipam.State) { commands = held.Reclaim(s) })
	if err := c.Propose(t.Context(), commands[0], append(commands[1:], ipam.EndReclaim{})...); err != nil {
		t.Fatal(err)
	}
	m.Changed()
	c.until("the lease is back and status names the network", func() (back bool) {
		c.View(func(s *ipam.State) { _, back = s.Lease(lease.Addr) })
		checks := m.Checks()
		return back && len(checks) == 1 && strings.Contains(checks[0].Reason, "staging")
	})
	if _, err := m.Bind(t.Context(), holder.BindRequest{Owner: web("y"), Network: "staging"}); err != nil {
		t.Error(err)
	}
}
