package portadmin

import (
	"testing"

	"stellar.io/stellar/ipam"
)

func storedPort(t *testing.T, node, port, target string, list ipam.AllowFrom) ipam.PortForward {
	t.Helper()
	f, err := parseForward(node, port, target)
	if err != nil {
		t.Fatal(err)
	}
	f.Network, f.AllowFrom = "proxy", list
	return f
}

func TestRemainingFinding(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ removed, node, port, target, want, wantFix string }{
		{"443/tcp", "server", "443/udp", "traefik", "port 443/udp stays forwarded to traefik:443, so HTTP/3 still reaches its sites", "443/udp"},
		{"443", "server", "443/udp", "vpn:51820", "port 443/udp stays forwarded to vpn:51820", "443/udp"},
		{"443/udp", "server", "443", "traefik", "port 443/tcp stays forwarded to traefik:443", "443/tcp"},
		{"8001/tcp", "server", "192.0.2.1:8000-8002/udp", "traefik", "port 192.0.2.1:8000-8002/udp stays forwarded to traefik:8000-8002", "192.0.2.1:8000/udp"},
		{"443", "server", "444/udp", "traefik", "", ""},
		{"443", "spare", "443/udp", "traefik", "", ""},
	} {
		removed := storedPort(t, "server", tt.removed, "traefik", "")
		companions, remaining := splitOtherProtocol([]ipam.PortForward{removed, storedPort(t, tt.node, tt.port, tt.target, "")}, removed, tt.removed)
		if len(companions) > 0 {
			t.Errorf("%+v: also removes %+v", tt, companions)
		}
		got := remainingFinding(remaining, removed)
		hasFix := got.Mend == "to close that too: `stellar port rm "+tt.wantFix+" --node server`"
		if got.Message != tt.want || hasFix != (tt.want != "") {
			t.Errorf("%+v: got %+v", tt, got)
		}
	}
}

func TestNumberRemovesBothProtocols(t *testing.T) {
	t.Parallel()
	https, http3 := storedPort(t, "server", "443", "traefik", ""), storedPort(t, "server", "443/udp", "traefik", "private")
	companions, remaining := splitOtherProtocol([]ipam.PortForward{https, http3}, https, "443")
	if len(companions) != 1 || companions[0].ListenPort != http3.ListenPort || len(remaining) > 0 {
		t.Fatalf("removes %+v too, and keeps %+v", companions, remaining)
	}
	const undo = "if you still need it: `stellar port add 443/udp traefik:443 --network proxy --node server --allow-from private`"
	if got := companionFinding(companions); got.Message != "port 443/udp to traefik:443 is removed too" || got.Mend != undo {
		t.Errorf("got %+v", got)
	}
}

func TestWiderFinding(t *testing.T) {
	t.Parallel()
	const fix = "to give it the same list: `stellar port add 443/udp traefik:443 --network proxy --node server --allow-from private`"
	for _, tt := range []struct {
		list         ipam.AllowFrom
		port, target string
		otherList    ipam.AllowFrom
		want         string
	}{
		{"private", "443/udp", "traefik", "", fix},
		{"private", "443/udp", "traefik", "203.0.113.7/32", fix},
		{"private", "443/udp", "traefik", "10.0.0.0/8", ""},
		{"private", "443/udp", "vpn", "", ""},
		{"private", "private:443/udp", "traefik", "", ""},
		{"none", "127.0.0.1:443/udp", "traefik", "", ""},
		{"", "443/udp", "traefik", "", ""},
	} {
		all := []ipam.PortForward{storedPort(t, "server", tt.port, tt.target, tt.otherList)}
		if got := widerFinding(all, storedPort(t, "server", "443", "traefik", tt.list)); got.Mend != tt.want {
			t.Errorf("%+v: got %+v", tt, got)
		}
	}
}
