package check

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/routes"
)

// TestCollectOnAStrangeHost: a host without anything of ours, with no cluster, has no
// findings and nothing that could not be learned; afterwards it is as before.
func TestCollectOnAStrangeHost(t *testing.T) {
	lan := testx.NewLAN(t, 1)
	host := lan.Hosts[0]
	look := func() string {
		return host.Run(t, "sh", "-c", "ip -4 -o address; ip -4 route show table all; ip rule; nft list ruleset; cat /proc/sys/net/ipv4/conf/*/forwarding")
	}
	before := look()
	dir := t.TempDir()
	if err := os.Chmod(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	var f Facts
	if err := host.Do(func() (err error) {
		f, err = Collect(t.Context(), Given{Facts: Facts{Node: "a", AgentDown: "none", Bridge: "stellar0", Masquerade: true, Machine: Machine{DataDir: dir}}})
		return err
	}); err != nil {
		t.Fatal(err)
	}
	if found := Judge(f); len(found) > 0 || len(f.Doubts) > 0 {
		t.Errorf("found %+v, doubts %q", found, f.Doubts)
	}
	if after := look(); after != before {
		t.Errorf("before:\n%s\nafter:\n%s", before, after)
	}
}

// TestCollectAsAMember: what a node's kernel lacks is found by a look at it.
func TestCollectAsAMember(t *testing.T) {
	lan := testx.NewLAN(t, 2)
	peer := routes.Peer{Node: "b", Subnet: netip.MustParsePrefix("172.16.4.0/22"), Address: netip.MustParseAddr("192.0.2.2")}
	g := Given{
		Facts: Facts{
			Node: "a", Member: true, Bridge: "stellar0", Gateway: netip.MustParseAddr("172.16.0.1"), Address: netip.MustParseAddrPort("192.0.2.1:9640"),
			Peers: []Peer{{Name: "b", Address: netip.MustParseAddrPort("192.0.2.2:9640"), Subnet: peer.Subnet}},
		},
		Wants: routes.Wants{Network: netip.MustParsePrefix("172.16.0.0/12"), Subnet: netip.MustParsePrefix("172.16.0.0/22"), Device: "stellar0", Node: "a",
			Address: netip.MustParseAddr("192.0.2.1"), Peers: []routes.Peer{peer}, Complete: true},
	}
	var codes []string
	if err := lan.Hosts[0].Do(func() error {
		f, err := Collect(t.Context(), g)
		for _, c := range Judge(f) {
			codes = append(codes, c.Code)
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	if want := []string{cause.BridgeMissing, cause.RouteMissing, cause.RouteMissing}; !slices.Equal(codes, want) {
		t.Errorf("found %v, want %v", codes, want)
	}
}

// TestListener: a port that somebody has is told, with who it is.
func TestListener(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	at := netip.MustParseAddrPort(l.Addr().String())
	taken, by := listener(at)
	if want := fmt.Sprintf("(pid %d)", os.Getpid()); !taken || !strings.Contains(by, want) {
		t.Errorf("taken %t by %q, want %s", taken, by, want)
	}
	if taken, _ := listener(netip.AddrPortFrom(netip.MustParseAddr("127.0.0.2"), at.Port())); taken {
		t.Error("the same port of another address")
	}
	l.Close()
	if taken, _ := listener(at); taken {
		t.Error("taken after its end")
	}
}
