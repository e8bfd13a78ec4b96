package check

import (
	"net/netip"
	"slices"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/linux/inuse"
	"stellar.io/stellar/routes"
)

func codes(found []api.CheckFinding) (out []string) {
	for _, f := range found {
		out = append(out, f.Code+" "+f.Subject)
	}
	return out
}

// TestUses: what the network cuts off is named, unless a container had the address, or a
// route leads there.
func TestUses(t *testing.T) {
	t.Parallel()
	addr, prefix := netip.MustParseAddr, netip.MustParsePrefix
	f := Facts{Member: true, Network: prefix("172.16.0.0/12"), Subnets: []netip.Prefix{prefix("172.16.4.0/22")}, Uses: []inuse.Use{
		{Addr: addr("172.20.1.5"), How: "a name server", Via: addr("192.0.2.254"), Device: "eth0"},
		{Addr: addr("172.21.1.5"), Route: prefix("172.21.0.0/16")}, {Addr: addr("172.16.4.9")}, {Addr: addr("10.1.1.1")},
	}}
	found := evaluate(f)
	if got := codes(found); !slices.Equal(got, []string{"range-overlap 172.20.1.5"}) {
		t.Fatal(got)
	}
	if want := "ip route add 172.20.1.0/24 via 192.0.2.254 dev eth0"; found[0].Mend != want || found[0].Caveat.Until != cause.Reboot {
		t.Errorf("%+v", found[0])
	}
}

func TestUsesInRemovedSubnet(t *testing.T) {
	t.Parallel()
	addr, prefix := netip.MustParseAddr, netip.MustParsePrefix
	f := Facts{
		Member: true, Network: prefix("172.16.0.0/12"), Subnets: []netip.Prefix{prefix("172.16.4.0/22")}, Saved: []netip.Prefix{prefix("172.31.240.0/26")},
		Uses: []inuse.Use{{Addr: addr("172.31.240.2")}, {Addr: addr("172.31.240.3"), NameServer: true}, {Addr: addr("172.31.240.66")}},
	}
	if got := codes(evaluate(f)); !slices.Equal(got, []string{"range-overlap 172.31.240.3", "range-overlap 172.31.240.66"}) {
		t.Error(got)
	}
}

// TestClosedPeer: where a firewall closes the port of a peer, nobody is told to recover
// Raft.
func TestClosedPeer(t *testing.T) {
	t.Parallel()
	at := netip.MustParseAddrPort("192.0.2.2:9640")
	f := Facts{
		Member: true, Peers: []Peer{{Name: "b", Address: at, Asked: true, Silent: "timeout", Closed: true}},
		Answers: map[netip.Addr][]string{at.Addr(): {"02:00:00:00:00:02"}}, Status: []api.Check{{Name: api.CheckLeader, State: api.Warn, Reason: "no leader"}},
	}
	f.Routes = []routes.Status{{Node: "b", Gateway: at.Addr(), Device: "eth0", State: routes.OK}}
	if got := codes(evaluate(f)); !slices.Equal(got, []string{"port-filtered b"}) {
		t.Error(got)
	}
	f.Peers[0].Closed = false // its agent has ended
	if got := codes(evaluate(f)); !slices.Equal(got, []string{"no-leader raft", "agent-down b"}) {
		t.Error(got)
	}
}
