package membership

import (
	"net/netip"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/cluster/candidates"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/lone"
	"stellar.io/stellar/ipam"
)

// twoCards is a node on a host with a default route at eth0, and a second network at eth1.
type twoCards struct {
	*Self
	t    *testing.T
	host *testx.NetNS
}

var firstNode = netip.MustParseAddr("192.168.56.11")

func newTwoCards(t *testing.T, settings string) twoCards {
	t.Helper()
	host := testx.NewNetNS(t)
	host.Run(t, "sh", "-ec", `for name in eth0 eth1; do ip link add $name type veth peer name $name-peer; ip link set $name up; ip link set $name-peer up; done
		ip address add 10.0.2.15/24 dev eth0; ip route add default via 10.0.2.1; ip address add 192.168.56.12/24 dev eth1`)
	cfg := config.DefaultConfig()
	cfg.DataDir, cfg.NodeName = t.TempDir(), "b"
	if err := config.Decode("settings", []byte(settings), &cfg); err != nil {
		t.Fatal(err)
	}
	n, err := Load(options(cfg))
	if err != nil {
		t.Fatal(err)
	}
	return twoCards{n, t, host}
}

func (n twoCards) do(fn func() error) {
	n.t.Helper()
	if err := n.host.Do(fn); err != nil {
		n.t.Fatal(err)
	}
}

func (n twoCards) settle(h Home) (undo func()) {
	n.t.Helper()
	n.do(func() (err error) { undo, err = n.SettleAddress(h); return err })
	return undo
}

// wantAfter runs a script on the host, and compares the listen address and the advertised one. Like a start of the agent, it
// then remembers the address.
func (n twoCards) wantAfter(script, want string) {
	n.t.Helper()
	n.host.Run(n.t, "sh", "-ec", script)
	var got string
	n.do(func() error {
		got = strings.ReplaceAll(n.ListenAddress().String()+" "+n.Advertised().String(), ":9640", "")
		n.rememberHome(n.wantedPlace().own)
		return nil
	})
	if !strings.Contains(want, " ") {
		want += " " + want
	}
	if got != want {
		n.t.Errorf("after %q the node listens at and advertises %s, want %s", script, got, want)
	}
}

func TestNodeReturnsToHomeAddress(t *testing.T) {
	t.Parallel()
	n := newTwoCards(t, "")
	n.settle(Home{Toward: firstNode})
	n.wantAfter("ip address add 192.168.56.200/24 dev eth1; sysctl -qw net.ipv4.conf.eth1.promote_secondaries=1", "192.168.56.12")
	n.wantAfter("ip address del 192.168.56.12/24 dev eth1", "192.168.56.200")
	n.wantAfter("ip address add 192.168.56.12/24 dev eth1", "192.168.56.12")
	n.wantAfter("ip address flush dev eth1", "10.0.2.15")
	n.wantAfter("ip address add 192.168.56.22/24 dev eth1", "192.168.56.22")
}

func TestFailedJoinLeavesNoAddress(t *testing.T) {
	t.Parallel()
	n := newTwoCards(t, "")
	n.settle(Home{Toward: firstNode})()
	n.wantAfter("", "10.0.2.15")
}

func TestSettingsChooseAddress(t *testing.T) {
	t.Parallel()
	const unset = "invalid AddrPort invalid AddrPort"
	for settings, want := range map[string]string{
		"listen = 'eth0'":                             "10.0.2.15",
		"listen = '10.0.0.0/8:700'":                   "10.0.2.15:700",
		"listen = '0.0.0.0:9640'":                     "0.0.0.0 192.168.56.12",
		"listen = 'eth7'":                             unset,
		"advertise = 'eth0'":                          "10.0.2.15",
		"advertise = '192.168.0.0/16:700'":            "192.168.56.12 192.168.56.12:700",
		"advertise = '172.16.0.0/12'":                 unset,
		"advertise = '198.51.100.1'":                  "10.0.2.15 198.51.100.1",
		"advertise = 'eth0'\nlisten = '0.0.0.0:9640'": "0.0.0.0 10.0.2.15",
	} {
		t.Run(settings, func(t *testing.T) {
			t.Parallel()
			n := newTwoCards(t, settings)
			n.settle(Home{Toward: firstNode})
			n.wantAfter("", want)
		})
	}
}

func TestAddressOutlastsItsSetting(t *testing.T) {
	t.Parallel()
	n := newTwoCards(t, "")
	n.settle(Home{})
	n.opts.Config.Advertise = "eth1"
	n.wantAfter("", "192.168.56.12")
	n.opts.Config.Advertise = ""
	n.wantAfter("", "192.168.56.12")
}

func TestFirstNodeOffersOnlyPublicAddress(t *testing.T) {
	t.Parallel()
	n := newTwoCards(t, "")
	n.settle(Home{Toward: firstNode, KeepsPublic: true})
	n.wantAfter("", "192.168.56.12")
	n.wantAfter("ip address flush dev eth0; ip address add 198.51.100.2/24 dev eth0; ip route add default via 198.51.100.1", "192.168.56.12 198.51.100.2")
}

func TestFirstJoinMovesNode(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		settings, dialled, want string
		moves                   bool
	}{
		"second interface":   {"", "192.168.56.12", "192.168.56.12", true},
		"wildcard":           {"listen = '0.0.0.0:9640'", "192.168.56.12", "0.0.0.0 192.168.56.12", true},
		"own address":        {"", "10.0.2.15", "10.0.2.15", false},
		"containers' bridge": {"listen = '0.0.0.0:9640'", "172.17.0.1", "0.0.0.0 10.0.2.15", false},
		"chosen address":     {"listen = '0.0.0.0:9640'\nadvertise = 'eth0'", "192.168.56.12", "0.0.0.0 10.0.2.15", false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := newTwoCards(t, tt.settings)
			n.host.Run(t, "sh", "-ec", "ip link add docker0 type bridge; ip address add 172.17.0.1/16 dev docker0; ip link set docker0 up")
			n.settle(Home{})
			var registration ipam.RegisterNode
			n.do(func() error { registration = n.Registration(); return nil })
			lone.Init(t, n.StoreConfig(), registration)
			member, _ := runStore(t, n.Self)

			err := n.host.Do(func() error { return member.AdoptAddress(netip.MustParseAddr(tt.dialled), firstNode) })
			asksForRetry, restarts := api.CodeOf(err) == api.CodeNoLeader, len(n.Restart) > 0
			if (err != nil) != tt.moves || asksForRetry != tt.moves || restarts != tt.moves {
				t.Errorf("the answer is %v, and the node restarts: %t", err, restarts)
			}
			n.wantAfter("", tt.want)
		})
	}
}

func TestListedMachineChoosesAddress(t *testing.T) {
	t.Parallel()
	for entries, want := range map[string]string{
		"192.168.56.11:9640 10.0.2.15:9640":    "10.0.2.15",
		"192.168.56.11:9640 127.0.1.1:9640":    "192.168.56.12",
		"192.168.56.11:9640 198.51.100.1:9640": "10.0.2.15",
	} {
		t.Run(entries, func(t *testing.T) {
			t.Parallel()
			n := newTwoCards(t, "")
			n.do(func() error { n.PreferListed(t.Context(), strings.Fields(entries)); return nil })
			n.settle(Home{})
			n.wantAfter("", want)
		})
	}
}

// A member of an earlier release has no home address, only the one that the cluster has confirmed.
func TestUpgradeKeepsAddress(t *testing.T) {
	t.Parallel()
	own := netip.MustParseAddrPort("192.168.56.12:9640")
	for name, published := range map[string]netip.AddrPort{"direct": own, "NAT": netip.MustParseAddrPort("198.51.100.1:9640")} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := newTwoCards(t, "")
			prefix := netip.MustParsePrefix("172.16.0.0/22")
			subnet := ipam.Subnet{SubnetKey: ipam.SubnetKey{Prefix: prefix}, Node: n.id.ID}
			n.do(func() error {
				return n.RememberSubnet(Assignment{Network: ipam.Network{Prefix: prefix}, Subnet: subnet, Address: published.String()})
			})
			n.do(func() error { return n.SaveNATStatus(candidates.Status{Own: own, At: published}) })
			n.wantAfter("ip address flush dev eth1", "10.0.2.15") // The first start comes before DHCP.
			n.wantAfter("ip address add 192.168.56.12/24 dev eth1", "192.168.56.12 "+published.Addr().String())
		})
	}
}
