package networks

import (
	"net/netip"
	"strings"
	"testing"

	"stellar.io/stellar/ipam"
)

// TestIngressWithoutLeader: a node that starts with an older replica keeps the sources that were
// in force, also if it has only the default network, and its members until it has caught up.
func TestIngressWithoutLeader(t *testing.T) {
	t.Parallel()
	c, dir := &cluster{t: t, state: state(t)}, t.TempDir()
	apply(t, c.state, ipam.SetNetwork{Name: ipam.DefaultNetwork, AllowFrom: ipam.AllowNone})
	closed := func(partial bool) bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		return len(c.ingress.Networks) == 1 && len(c.ingress.Networks[0].AllowFrom) == 0 && c.ingress.Partial == partial
	}
	_, stop := c.start(dir)
	stop()
	if !closed(false) {
		t.Fatalf("with a leader: %+v", c.ingress)
	}

	current := c.state
	c.state, c.alone, c.ingress.Networks = state(t), true, nil
	_, stop = c.start(dir)
	defer stop()
	if !closed(true) {
		t.Error("the older replica has opened the network")
	}
	c.mu.Lock()
	c.state, c.alone = current, false
	c.mu.Unlock()
	c.until("the list of members is complete", func() bool { return closed(false) })
}

// TestIngressDuringReclaim: a restored state may lack members, so those in the kernel stay until the
// reclaim ends.
func TestIngressDuringReclaim(t *testing.T) {
	t.Parallel()
	restored, err := state(t, ipam.SetNetwork{Name: ipam.DefaultNetwork, AllowFrom: ipam.AllowNone}).ForRestore(nil, 1)
	if err != nil {
		t.Fatal(err)
	}
	c := &cluster{t: t, state: restored}
	m, stop := c.start(t.TempDir())
	defer stop()
	partial := func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.ingress.Partial
	}
	if !partial() {
		t.Error("members that the backup lacks are dropped during the reclaim")
	}
	if err := c.Propose(t.Context(), ipam.EndReclaim{}); err != nil {
		t.Fatal(err)
	}
	m.Changed()
	c.until("the list of members is complete", func() bool { return !partial() })
}

// TestMemberSources: subnets of all peers count, link addresses only where packets come without
// the tunnel, and nothing of a removed node.
func TestMemberSources(t *testing.T) {
	t.Parallel()
	id := func(digit string) ipam.NodeID { return ipam.NodeID(strings.Repeat(digit, 32)) }
	s := state(t, ipam.SetFacts{Facts: ipam.Facts{Node: node, Key: [32]byte{1}, Port: 9640}})
	for i, peer := range []struct{ digit, link, lan string }{{"b", "192.0.2.2", ""}, {"c", "192.168.1.2", string(id("c"))}, {"d", "192.0.2.4", ""}} {
		apply(t, s,
			ipam.RegisterNode{Node: id(peer.digit), Name: peer.digit, Mode: ipam.ModeBridge},
			ipam.ClaimSubnet{Node: id(peer.digit), Network: ipam.DefaultNetwork},
			ipam.SetFacts{Facts: ipam.Facts{Node: id(peer.digit), LAN: peer.lan, Link: netip.MustParseAddr(peer.link), Key: [32]byte{byte(2 + i)}, Port: 9640}})
	}
	apply(t, s, ipam.RemoveNode{Node: id("d")})
	for addr, want := range map[string]bool{
		"172.16.4.9": true, "192.0.2.2": true, "172.16.8.9": true, "192.168.1.2": false, "172.16.12.9": false, "192.0.2.4": false,
		"172.16.0.9": false, // this node's own subnet comes by its own links
		"172.17.0.2": false, // in the cluster's range, but nobody's: Docker's bridge
	} {
		if got := IsMemberSource(s, node, netip.MustParseAddr(addr)); got != want {
			t.Errorf("%s: %t, want %t", addr, got, want)
		}
	}
}
