package netsetup

import (
	"net/netip"
	"slices"
	"testing"
)

// TestGuardNodesAgain: what the kernel has refused is handed in again when it is named again.
func TestGuardNodesAgain(t *testing.T) {
	t.Parallel()
	b := newBed(t, func(c *Config) { c.AgentPorts = agentPorts }).ensure()
	ports := []netip.AddrPort{netip.MustParseAddrPort("192.0.2.2:9640")}
	if err := b.n.filters.syncGuard(t.Context()); err != nil {
		t.Fatal(err)
	}
	unlock := b.lockTable(t, "arp stellar")
	if err := b.n.GuardNodes(ports, nil); err == nil {
		t.Fatal("the kernel has written a table that another process owns")
	}
	unlock()
	if err := b.n.GuardNodes(ports, nil); err != nil {
		t.Fatal(err)
	}
	if have, err := b.n.filters.installed(); err != nil || !slices.Equal(have.Agents, ports) {
		t.Errorf("the kernel guards %v, want %v: %v", have.Agents, ports, err)
	}
}
