package routes

import (
	"math/rand/v2"
	"testing"

	"stellar.io/stellar/ipam"
)

// TestBetween: the path between two nodes is the same from both ends, whatever is known of
// them, and never one that a side lacks.
func TestBetween(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(1, 2))
	side := func() Side {
		lans := []string{"", "a", "b"}
		return Side{
			LAN: lans[r.IntN(3)], Tunnels: r.IntN(4) > 0, Hidden: r.IntN(3) == 0, Routed: r.IntN(2) == 0, Public: r.IntN(2) == 0,
			UnreachedFrom: ipam.LANsOf(lans[r.IntN(4):]...), IsRelay: r.IntN(8) == 0,
		}
	}
	for range 100_000 {
		a, b, p := side(), side(), Policy{Encrypt: r.IntN(3) == 0, EncryptPublic: r.IntN(2) == 0, Relay: r.IntN(2) == 0}
		there, why := Between(a, b, p)
		back, _ := Between(b, a, p)
		tunnelled := there == Tunnel || there == Relay
		switch {
		case there != back:
			t.Fatalf("%+v, %+v, %+v: %s there, %s back", a, b, p, there, back)
		case p.EncryptPublic && (a.Public || b.Public) && there.Plain():
			t.Fatalf("%+v, %+v, %+v: %s on a public link", a, b, p, there)
		case why == "":
			t.Fatalf("%+v, %+v, %+v: %s for no reason", a, b, p, there)
		case tunnelled && !(a.Tunnels && b.Tunnels), p.Encrypt && (there == Direct || there == Router), there == Router && !(a.Routed && b.Routed), there == Tunnel && a.Hidden && b.Hidden && a.LAN != b.LAN,
			there == Relay && (a.LAN == b.LAN || a.IsRelay || b.IsRelay):
			t.Fatalf("%+v, %+v, %+v: %s", a, b, p, there)
		}
	}
}

func TestPaths(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name string
		a, b Side
		p    Policy
		want Path
	}{
		{"a cluster from before tunnels", Side{}, Side{}, Policy{}, Direct},
		{"one of the two was upgraded", Side{Tunnels: true}, Side{}, Policy{}, Direct},
		{"one link", Side{LAN: "a", Tunnels: true}, Side{LAN: "a", Tunnels: true}, Policy{}, Direct},
		{"two providers", Side{Tunnels: true}, Side{LAN: "b", Tunnels: true}, Policy{}, Tunnel},
		{"one behind NAT", Side{Tunnels: true}, Side{LAN: "b", Tunnels: true, Hidden: true}, Policy{}, Tunnel},
		{"two behind NAT, no relay", Side{LAN: "a", Tunnels: true, Hidden: true}, Side{LAN: "b", Tunnels: true, Hidden: true}, Policy{}, NoPath},
		{"two behind NAT", Side{LAN: "a", Tunnels: true, Hidden: true}, Side{LAN: "b", Tunnels: true, Hidden: true}, Policy{Relay: true}, Relay},
		{"two in one home", Side{LAN: "a", Tunnels: true, Hidden: true}, Side{LAN: "a", Tunnels: true, Hidden: true}, Policy{}, Direct},
		{"both name a router", Side{Routed: true}, Side{LAN: "b", Tunnels: true, Routed: true}, Policy{}, Router},
		{"both on one link name a router", Side{Routed: true}, Side{Routed: true}, Policy{}, Router},
		{"one of the two names a router", Side{Tunnels: true, Routed: true}, Side{LAN: "b", Tunnels: true}, Policy{}, Tunnel},
		{"encrypted past the router", Side{Tunnels: true, Routed: true}, Side{Tunnels: true, Routed: true}, Policy{Encrypt: true}, Tunnel},
		{"encrypted on one link", Side{Tunnels: true}, Side{Tunnels: true}, Policy{Encrypt: true}, Tunnel},
		{"encrypted, one has no WireGuard", Side{Tunnels: true}, Side{}, Policy{Encrypt: true}, NoPath},
	} {
		if got, why := Between(tt.a, tt.b, tt.p); got != tt.want {
			t.Errorf("%s: %s (%s), want %s", tt.name, got, why, tt.want)
		}
	}
}
