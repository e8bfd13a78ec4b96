package netsetup

import (
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/linux/rules"
)

// TestGuardNodesAgain: what the kernel has refused is handed in again when it is named again.
func TestGuardNodesAgain(t *testing.T) {
	t.Parallel()
	b := newBed(t, func(c *Config) { c.AgentPorts = agentPorts }).ensure()
	ports := []netip.AddrPort{netip.MustParseAddrPort("192.0.2.2:9640")}
	if err := b.n.filters.syncGuard(t.Context()); err != nil {
		t.Fatal(err)
	}
	g := b.n.filters.guard
	good := g.tables
	g.tables = slices.Clone(good)
	sets := g.tables[0].Sets
	g.tables[0].Sets = append(slices.Clone(sets), rules.Set{Name: strings.Repeat("x", 1000), Key: sets[0].Key})
	if err := b.n.GuardNodes(ports, nil); err == nil {
		t.Fatal("the kernel took a name of 1,000 characters")
	}
	g.tables = good
	if err := b.n.GuardNodes(ports, nil); err != nil {
		t.Fatal(err)
	}
	have, err := g.section.Elements()
	if err != nil {
		t.Fatal(err)
	}
	if got := nodesOf(have); !slices.Equal(got, ports) {
		t.Errorf("the kernel guards %v, want %v", got, ports)
	}
}

// TestTunnelledOf: what is told of tunnelled subnets comes back, and so does what earlier
// releases have left.
func TestTunnelledOf(t *testing.T) {
	t.Parallel()
	for _, p := range []string{"172.16.4.0/22", "172.31.240.64/26"} {
		want := netip.MustParsePrefix(p)
		for _, key := range []string{prefixKey(want), string(want.Addr().AsSlice()), rules.Key(want.Addr().AsSlice(), net.CIDRMask(want.Bits(), 32))} {
			got := tunnelledOf(rules.Elements{tunnelledSet: {key: ""}}, want.Bits())
			if !slices.Equal(got, []netip.Prefix{want}) {
				t.Errorf("%x is %v, want %s", key, got, want)
			}
		}
	}
}
