package check

import (
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/uplinks"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
	"stellar.io/stellar/routes"
)

// TestSecondUplink: each fault of a second uplink is reported, and the advice ends it.
func TestSecondUplink(t *testing.T) {
	t.Parallel()
	need.Programs(t, "nft", "sysctl")
	host := testx.NewLAN(t, 1).Hosts[0]
	ns, err := os.Open(host.Path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = ns.Close() })
	cfg := netsetup.Config{
		Node: ipam.NodeID(strings.Repeat("a", 32)), HostNS: ns, Network: netip.MustParsePrefix("172.16.0.0/12"), Subnet: netip.MustParsePrefix("172.16.0.0/22"),
	}
	n, err := netsetup.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Close() })
	sh := func(script string) { host.Run(t, "sh", "-ec", script) }
	ensure := func() {
		if err := n.Ensure(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	ports, err := publish.Parse("8080:80")
	if err != nil {
		t.Fatal(err)
	}
	given := Given{Wants: routes.Wants{Subnet: cfg.Subnet}, Facts: Facts{Bridge: netsetup.DefaultBridge, Published: []Published{
		{Who: "default/web", Address: netip.MustParseAddr("172.16.0.2"), HostIfname: netsetup.DefaultBridge, Range: publish.Ranges(ports)[0]},
	}}}
	findings := func() []api.CheckFinding {
		var f Facts
		if err := host.Do(func() (err error) { f, err = Collect(t.Context(), given); return err }); err != nil {
			t.Fatal(err)
		}
		return slices.DeleteFunc(Judge(f), func(f api.CheckFinding) bool { return f.Subject != "eth1.7" })
	}
	fix := func(code string) {
		t.Helper()
		found := findings()
		if len(found) != 1 || found[0].Code != code {
			t.Fatalf("findings %+v, want %s", found, code)
		}
		sh(found[0].Mend)
		ensure()
		if found := findings(); len(found) > 0 {
			t.Fatalf("after the fix of %s: %+v", code, found)
		}
	}

	ensure()
	sh("ip link add eth1.7 up type veth peer name far; ip link set far up; ip address add 192.168.7.1/24 dev eth1.7; sysctl net.ipv4.conf.all.rp_filter=0")
	fix(cause.Forwarding)
	sh("ip route add default via 192.168.7.2 table 7; ip rule add from 192.168.7.1 ipproto tcp lookup 7")
	ensure()
	fix(cause.RouteRule)
	sh("ip rule add fwmark 1 lookup 9; sysctl net.ipv4.conf.all.rp_filter=1")
	ensure()
	fix(cause.RPFilter)
}

// TestExitRuleIsNoSourceRouting: an exit of the default network has a rule for a subnet that contains the node's own
// address. That rule must not count as the host's source routing, which would cause a warning for each published port.
func TestExitRuleIsNoSourceRouting(t *testing.T) {
	t.Parallel()
	var tunnel nlx.Link
	tunnel.Index = 7
	arrival := uplinks.Arrival{Link: tunnel, Addr: netip.MustParseAddr("172.16.8.1")}
	defaultRoute := nlx.Route{Dst: netip.MustParsePrefix("0.0.0.0/0"), Type: unix.RTN_UNICAST, Index: tunnel.Index}
	for protocol, want := range map[uint8]bool{uplinks.Protocol: false, 0: true} {
		var f Facts
		f.Rules = []nlx.PolicyRule{{Protocol: protocol, Src: netip.MustParsePrefix("172.16.8.0/22"), Lookup: true, Table: uplinks.FirstExitTable}}
		f.Tables = []nlx.TableRoute{{Route: defaultRoute, Table: uplinks.FirstExitTable}}
		if _, got := f.sourceTable(arrival); got != want {
			t.Errorf("a rule with the protocol %d counts as source routing: %t, want %t", protocol, got, want)
		}
	}
}
