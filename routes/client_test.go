package routes

import (
	"net/netip"
	"testing"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/ipam"
)

// TestClientsOf: a client is a peer of the member that it calls, and of no other.
func TestClientsOf(t *testing.T) {
	t.Parallel()
	s := ipam.New()
	a, b := ipam.NodeID("aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"), ipam.NodeID("bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb")
	apply := func(c ipam.Command) {
		t.Helper()
		data, err := ipam.Envelope{Commands: []ipam.Command{c}}.Encode()
		if err != nil {
			t.Fatal(err)
		}
		if out, err := s.Apply(s.Index()+1, data); err != nil || out.Results[0].Err != nil {
			t.Fatalf("%T: %v, %v", c, err, out)
		}
	}
	apply(ipam.InitCluster{ClusterID: string(a), Network: ipam.DefaultNetwork, Prefix: netip.MustParsePrefix("172.16.0.0/12"), SubnetBits: 22})
	for name, id := range map[string]ipam.NodeID{"a": a, "b": b} {
		apply(ipam.RegisterNode{Node: id, Name: name, MachineID: name, Address: "192.0.2.1:9640", Version: "v1", Mode: ipam.ModeBridge, Role: ipam.RoleServer})
		apply(ipam.ClaimSubnet{Node: id, Network: ipam.DefaultNetwork})
	}
	sub, _ := s.SubnetIn(ipam.DefaultNetwork, a)
	addr := sub.Gateway().Next()
	apply(ipam.AddClient{Fence: sub.Fence(), Addr: addr, Client: ipam.Client{Name: "laptop", Key: [32]byte{1}}})
	if got := PeersOf(s, a); len(got) != 2 || !got[1].Client || got[1].Subnet != single(addr) || got[1].MTU != ClientMTU {
		t.Errorf("a: %+v", got)
	}
	if got := PeersOf(s, b); len(got) != 1 || got[0].Client {
		t.Errorf("b: %+v", got)
	}
	if got := TunnelPeers(s, a); len(got) != 1 || got[0].Key != [32]byte{1} || len(got[0].At) > 0 || len(got[0].Subnets) != 1 || got[0].Subnets[0] != single(addr) {
		t.Errorf("a's tunnel: %+v", got)
	}
	if got := TunnelPeers(s, b); len(got) != 0 {
		t.Errorf("b's tunnel: %+v", got)
	}
}

// TestPlanClients: routes to clients come and go; those to containers, of the same subnet, are
// not ours to touch.
func TestPlanClients(t *testing.T) {
	t.Parallel()
	const device = 9
	w := abc()
	w.Peers = nil
	w.Tunnel = TunnelEnd{Device: "stellar-wg", Index: device, Source: netip.MustParseAddr("172.16.0.1"), MTU: 1440}
	route := func(addr string, scope uint8) nlx.Route {
		r := nlx.Route{Dst: netip.MustParsePrefix(addr), Type: unix.RTN_UNICAST, Protocol: Protocol, Scope: scope, Index: device, Src: w.Tunnel.Source, MTU: ClientMTU}
		return r
	}
	laptop := route("172.16.0.9/32", unix.RT_SCOPE_UNIVERSE)
	container := route("172.16.0.8/32", unix.RT_SCOPE_LINK)
	ops := func(w Wants, have ...nlx.Route) (out []Op) {
		add, del := plan(w, desired(w), tableOf(relevant(w, append(have, network))))
		for _, a := range append(add, del...) {
			if a.fib != laptop {
				t.Errorf("%s %+v", a.op, a.fib)
			}
			out = append(out, a.op)
		}
		return out
	}
	with := w
	with.Peers = []Peer{{Node: ClientPeer("laptop"), Subnet: laptop.Dst, Path: Tunnel, MTU: ClientMTU, Client: true}}
	if got := ops(with, container); len(got) != 1 || got[0] != Add {
		t.Errorf("a new client: %v", got)
	}
	if got := ops(with, container, laptop); len(got) != 0 {
		t.Errorf("all is there: %v", got)
	}
	if got := ops(w, container, laptop); len(got) != 1 || got[0] != Delete {
		t.Errorf("a client that is gone: %v", got)
	}
	if w.Complete = false; len(ops(w, laptop)) != 0 {
		t.Error("a client's route is deleted before all is known")
	}
}
