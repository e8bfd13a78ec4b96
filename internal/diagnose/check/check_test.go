package check

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/diagnose/host"
	"stellar.io/stellar/internal/linux/feature"
	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/testx/broken"
	"stellar.io/stellar/internal/testx/fakehost"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
	"stellar.io/stellar/routes"
)

const (
	macA   = "02:00:00:00:00:0a"
	macB   = "02:00:00:00:00:0b"
	macX   = "02:00:00:00:00:99"
	ofNode = "172.16.4.0/22"
)

func mac(s string) net.HardwareAddr {
	m, err := net.ParseMAC(s)
	if err != nil {
		panic(err)
	}
	return m
}

// healthy is a node a with one container and a peer b.
func healthy() Facts {
	peer := Peer{Name: "b", Address: netip.MustParseAddrPort("192.0.2.2:9640"), Subnet: netip.MustParsePrefix(ofNode), Asked: true, MACs: []string{macB}}
	addr := netip.MustParseAddr("172.16.0.2")
	route := routes.Route{Kind: routes.Via, Destination: peer.Subnet, Gateway: peer.Address.Addr(), Device: "eth0", Node: "b"}
	f := Facts{
		Node: "a", Member: true, Status: []api.Check{{Name: api.CheckLeader, State: api.OK}},
		Bridge: "stellar0", Masquerade: true, Network: netip.MustParsePrefix("172.16.0.0/12"), Subnet: netip.MustParsePrefix("172.16.0.0/22"),
		Gateway: netip.MustParseAddr("172.16.0.1"), Address: netip.MustParseAddrPort("192.0.2.1:9640"), Peers: []Peer{peer},
		Uplinks: []string{"eth0"}, Arrivals: []string{"eth0"},
		Links: []nlx.Link{
			{LinkAttrs: netlink.LinkAttrs{Index: 2, Name: "eth0", HardwareAddr: mac(macA), MTU: 1500, Flags: net.FlagUp | net.FlagRunning}},
			{LinkAttrs: netlink.LinkAttrs{Index: 3, Name: "stellar0", MTU: 1500, Flags: net.FlagUp | net.FlagRunning}, Kind: "bridge"},
			{LinkAttrs: netlink.LinkAttrs{Index: 4, Name: "vethx", MTU: 1500, MasterIndex: 3, Flags: net.FlagUp | net.FlagRunning}, Kind: "veth", Forwarding: true},
		},
		Addrs: []nlx.Addr{{Index: 2, Prefix: netip.MustParsePrefix("192.0.2.1/24")}, {Index: 3, Prefix: netip.MustParsePrefix("172.16.0.1/22")}},
		Tables: []nlx.TableRoute{
			{Route: nlx.Route{Dst: netip.MustParsePrefix("172.16.0.0/22"), Index: 3, Type: unix.RTN_UNICAST, Protocol: unix.RTPROT_KERNEL}, Table: unix.RT_TABLE_MAIN},
			{Route: nlx.Route{Dst: peer.Subnet, Via: route.Gateway, Index: 2, Type: unix.RTN_UNICAST, Protocol: routes.Protocol, Routed: true}, Table: unix.RT_TABLE_MAIN},
			{Route: nlx.Route{Dst: netip.MustParsePrefix("0.0.0.0/0"), Index: 2, Type: unix.RTN_UNICAST, Routed: true}, Table: unix.RT_TABLE_MAIN},
		},
		Rules: []nlx.PolicyRule{{Priority: 32766, Table: unix.RT_TABLE_MAIN, Lookup: true, Always: true}},
		Endpoints: []netsetup.Endpoint{{
			Owner: ipam.Owner{Kind: ipam.OwnerContainer, Namespace: "default", ID: "a1", Interface: "eth0"}, Addr: addr, Ifname: "eth0", HostIfname: "vethx", HostIndex: 4, Up: true,
		}},
		Routes: []routes.Status{{Route: route, State: routes.OK}},
		Filters: ruleset(`table inet stellar {
	chain postrouting { # handle 1
		ip saddr 172.16.0.0/22 masquerade # handle 2
	}
}`, `{"nftables":[{"chain":{"family":"inet","table":"stellar","name":"postrouting","type":"nat","hook":"postrouting","prio":100,"policy":"accept"}},
{"rule":{"family":"inet","table":"stellar","chain":"postrouting","handle":2,"expr":[{"masquerade":null}]}}]}`),
		FiltersRead: true, Sysctls: host.Sysctls{BridgeNetfilter: true},
		Answers: map[netip.Addr][]string{peer.Address.Addr(): {macB}, netip.MustParseAddr("192.0.2.1"): nil},
		Machine: Machine{Release: "6.1.0-18-amd64", DataDir: "/var/lib/stellar", Mount: "/", Free: 1 << 30, FreeKnown: true, NeighbourLimit: 1024, Containerd: Containerd{Address: "/run/containerd/containerd.sock", Version: "1.6.20~ds1"}},
	}
	for _, l := range f.Links {
		setForwarding(&f, l.Name, 1)
	}
	return f
}

func setForwarding(f *Facts, dev string, value int32) { link(f, dev).IPv4[nlx.ConfForwarding] = value }

func onHost(f *Facts) fakehost.Namespace { return fakehost.Of(&f.Snapshot) }

func ruleset(text, data string) firewall.Ruleset {
	r, err := firewall.ParseNFT([]byte(data), text, nil)
	if err != nil {
		panic(err)
	}
	return r
}

func iptablesRules(text string) func(*Facts) {
	return func(f *Facts) { f.Filters.Append(firewall.ParseIptables("iptables-nft", text)) }
}

// nft drops what comes to a port.
func nft(port int) func(*Facts) {
	return func(f *Facts) {
		f.Filters.Append(ruleset("", fmt.Sprintf(`{"nftables":[{"chain":{"family":"inet","table":"corp","name":"input","type":"filter","hook":"input","prio":0,"policy":"accept"}},
{"rule":{"family":"inet","table":"corp","chain":"input","handle":2,"expr":[{"match":{"op":"==","left":{"payload":{"protocol":"tcp","field":"dport"}},"right":%d}},{"drop":null}]}}]}`, port)))
	}
}

func link(f *Facts, name string) *nlx.Link {
	i := slices.IndexFunc(f.Links, func(l nlx.Link) bool { return l.Name == name })
	return &f.Links[i]
}

// TestJudge: each change of a healthy node leads to its cause, first, and what that
// leads to is not named.
func TestJudge(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name   string
		change func(*Facts)
		want   []string
	}{
		{"healthy", func(*Facts) {}, nil},
		{"no cluster yet", func(f *Facts) {
			*f = Facts{Node: "a", Bridge: "stellar0", Snapshot: host.Snapshot{Links: f.Links[:1], Addrs: f.Addrs[:1]}, Machine: f.Machine, AgentDown: "no socket"}
		}, nil},
		{"uplink down", func(f *Facts) {
			link(f, "eth0").Flags = 0
			f.Routes[0].State, f.Peers[0].Silent = routes.Missing, "no route to host"
			f.Status[0] = api.Check{Name: api.CheckLeader, State: api.Warn, Reason: "no leader answers"}
		}, []string{cause.UplinkDown}},
		{"own address gone", func(f *Facts) { f.Addrs = f.Addrs[1:] }, []string{cause.NodeAddress}},
		{"own address is IPv6", func(f *Facts) { f.Address = netip.MustParseAddrPort("[2001:db8::1]:9640") }, nil},
		{"bridge gone", func(f *Facts) {
			f.Links, f.Tables = slices.Delete(f.Links, 1, 2), f.Tables[1:]
			link(f, "vethx").MasterIndex = 0
		}, []string{cause.BridgeMissing}},
		{"bridge down", func(f *Facts) { link(f, "stellar0").Flags = 0; link(f, "vethx").Flags &^= net.FlagRunning }, []string{cause.BridgeDown}},
		{"gateway gone", func(f *Facts) { f.Addrs = f.Addrs[:1] }, []string{cause.BridgeDown}},
		{"host end down", func(f *Facts) { link(f, "vethx").Flags = 0 }, []string{cause.HostLinkDown}},
		{"host end out", func(f *Facts) { link(f, "vethx").MasterIndex = 0 }, []string{cause.HostLinkBridge}},
		{"container's end down", func(f *Facts) { link(f, "vethx").Flags &^= net.FlagRunning }, []string{cause.ContainerLinkDown}},
		{"host without a default route", func(f *Facts) { f.Tables = slices.Delete(f.Tables, 2, 3) }, []string{cause.DefaultRoute}},
		{"host without a default route, and without a network", func(f *Facts) { f.Tables = slices.Delete(f.Tables, 2, 3); f.Addrs = f.Addrs[1:] }, []string{cause.NodeAddress}},
		{"host that leads all to a VPN", func(f *Facts) { f.Tables[2].Dst = netip.MustParsePrefix("128.0.0.0/1") }, nil},
		{"large packets to a peer", func(f *Facts) { f.Peers[0].Passes, f.Peers[0].Sent = 1400, 1500 }, []string{cause.PathMTU}},
		{"fdb", func(f *Facts) {
			f.FDB = []netlink.Neigh{{MasterIndex: 3, LinkIndex: 2, State: unix.NUD_NOARP, HardwareAddr: netsetup.MACFor(f.Endpoints[0].Addr)}}
		}, []string{cause.FDB}},
		{"overlap with own", func(f *Facts) { f.Tables = append(f.Tables, connected("172.16.1.0/24", 254)) }, []string{cause.RangeOverlap}},
		{"overlap with a peer's, told once", func(f *Facts) {
			f.Tables = append(f.Tables, connected("172.16.5.0/24", 254))
			f.Routes[0].State = routes.Conflict
		}, []string{cause.RangeOverlap}},
		{"overlap in a table that nobody asks", func(f *Facts) { f.Tables = append(f.Tables, connected("172.16.1.0/24", 200)) }, nil},
		{"overlap in a table that a rule asks", func(f *Facts) {
			f.Tables = append(f.Tables, connected("172.16.1.0/24", 200))
			f.Rules = append([]nlx.PolicyRule{{Priority: 200, Table: 200, Lookup: true, Always: true}}, f.Rules...)
		}, []string{cause.RangeOverlap}},
		{"overlap in a table asked for a mark", func(f *Facts) {
			f.Tables = append(f.Tables, connected("172.16.1.0/24", 200))
			f.Rules = append([]nlx.PolicyRule{{Priority: 200, Table: 200, Lookup: true}}, f.Rules...)
		}, nil},
		{"Docker's range in a subnet of nobody", func(f *Facts) { f.Tables = append(f.Tables, connected("172.17.0.0/16", 254)) }, nil},
		{"forward policy with the exception", iptablesRules("*filter\n:FORWARD DROP [0:0]\n:STELLAR - [0:0]\n-A FORWARD -m comment --comment stellar -j STELLAR\n" +
			"-A STELLAR -i stellar0 -j ACCEPT\n-A STELLAR -o stellar0 -j ACCEPT\nCOMMIT\n"), nil},
		{"one port", iptablesRules("*filter\n:INPUT ACCEPT [0:0]\n-A INPUT -p tcp -m tcp --dport 9640 -j DROP\nCOMMIT\n"), []string{cause.PortFiltered}},
		{"another port", iptablesRules("*filter\n:INPUT ACCEPT [0:0]\n-A INPUT -p tcp -m tcp --dport 22 -j DROP\n-A INPUT -p udp -m udp --dport 9640 -j DROP\nCOMMIT\n"), nil},
		{"all but some ports", iptablesRules("*filter\n:INPUT DROP [0:0]\n-A INPUT -p tcp -m multiport --dports 22,9000:9700 -j ACCEPT\nCOMMIT\n"), nil},
		{"all but other ports", iptablesRules("*filter\n:INPUT DROP [0:0]\n-A INPUT -p tcp -m multiport --dports 22,80 -j ACCEPT\nCOMMIT\n"), []string{cause.PortFiltered}},
		{"masquerade", func(f *Facts) { f.Filters = firewall.Ruleset{} }, []string{cause.Masquerade}},
		{"masquerade, and another program's rule for marked packets", func(f *Facts) {
			f.Filters = firewall.ParseIptables("iptables-nft", "*nat\n:POSTROUTING ACCEPT [0:0]\n-A POSTROUTING -m mark --mark 0x4000 -j MASQUERADE\nCOMMIT\n")
		}, []string{cause.Masquerade}},
		{"a tc program on a container's host interface", tcFilter("vethx", false), []string{cause.TCDrop}},
		{"a rule diverts the subnet of a single node", func(f *Facts) {
			f.Peers, f.Routes = nil, nil
			onHost(f).AddLink("vpn0", "tuntap", macX)
			onHost(f).AddRoute("0.0.0.0/0 dev vpn0 table 52")
			onHost(f).AddRule(5270, 52)
		}, []string{cause.RouteRule}},
		{"masquerade is not wanted", func(f *Facts) { f.Filters, f.Masquerade = firewall.Ruleset{}, false }, nil},
		{"filters are not known", func(f *Facts) {
			f.Filters, f.FiltersRead = firewall.Ruleset{Doubts: []string{"nft is not installed"}}, false
		}, nil},
		{"guard gone", func(f *Facts) { f.Guard.Missing = []string{"table bridge stellar"} }, []string{cause.Guard}},
		{"ingress table gone", func(f *Facts) { f.IngressMissing = []string{"table ip stellar-ingress"} }, []string{cause.Guard}},
		{"a missing middleware", func(f *Facts) {
			f.Status = append(f.Status, api.Check{Name: cause.MiddlewareMissing, State: api.Warn, Reason: "sso is left out" + cause.FixSeparator + "copy its labels"})
		}, []string{cause.MiddlewareMissing}},
		{"any source, public address", func(f *Facts) { f.Sources = []NetworkSources{{Name: "default", AllowFrom: "any"}} }, []string{cause.AllowFrom}},
		{"private sources, public address", func(f *Facts) { f.Sources = []NetworkSources{{Name: "default", AllowFrom: "private"}} }, nil},
		{"any source, private address", func(f *Facts) {
			f.Sources, f.Address = []NetworkSources{{Name: "default", AllowFrom: "any"}}, netip.MustParseAddrPort("192.168.1.2:9640")
			f.Addrs[0].Prefix = netip.MustParsePrefix("192.168.1.2/24")
		}, nil},
		{"not admitted", func(f *Facts) { f.Guard.Dropped = f.Endpoints }, []string{cause.Guard}},
		{"nft flush ruleset while the agent is away", func(f *Facts) {
			f.Filters, f.AgentDown = firewall.Ruleset{}, "no socket"
			f.Guard.Missing = []string{"table ip stellar", "table arp stellar", "table bridge stellar"}
		}, []string{cause.Masquerade, cause.Guard, cause.AgentDown}},
		{"what drops a container's packets and what it cannot send", func(f *Facts) {
			iptablesRules("*filter\n:FORWARD DROP [0:0]\nCOMMIT\n")(f)
			f.Guard.Dropped, link(f, "vethx").MasterIndex = f.Endpoints, 0
		}, []string{cause.HostLinkBridge, cause.ForwardDrop, cause.Guard}},
		{"one port, by nftables", nft(9640), []string{cause.PortFiltered}},
		{"another port, by nftables", nft(22), nil},
		{"rp_filter", func(f *Facts) {
			f.Conditions = []routes.Condition{{Name: "rp_filter", Subject: "eth0", Reason: "strict"}}
		}, []string{cause.RPFilter}},
		{"peer's agent", func(f *Facts) { f.Peers[0].Silent = "connection refused" }, []string{cause.AgentDown}},
		{"a peer with two interfaces", func(f *Facts) {
			f.Answers[netip.MustParseAddr("192.0.2.2")] = []string{macB, macX}
			f.Peers[0].MACs = append(f.Peers[0].MACs, macX)
		}, nil},
		{"two machines, one of them a peer that is silent", func(f *Facts) {
			f.Peers[0].Silent, f.Peers[0].MACs = "timeout", nil
			f.Answers[f.Peers[0].Address.Addr()] = []string{macB, macX}
		}, []string{cause.AddressDuplicate}},
		{"a proxy answers for a peer", func(f *Facts) { f.Answers[f.Peers[0].Address.Addr()] = []string{macX} }, nil},
		{"another has our address", func(f *Facts) { f.Answers[netip.MustParseAddr("192.0.2.1")] = []string{macX} }, []string{cause.AddressDuplicate}},
		{"clock", func(f *Facts) { f.Peers[0].Ahead, f.Peers[0].Within = -3*time.Minute, time.Millisecond }, []string{cause.Clock}},
		{"a slow answer says nothing of the clock", func(f *Facts) { f.Peers[0].Ahead, f.Peers[0].Within = 6*time.Second, 2*time.Second }, nil},
		{"kernel", func(f *Facts) { f.Machine.Release = "4.19.0" }, []string{cause.Kernel}},
		{"disk", func(f *Facts) { f.Machine.Free = 1 << 20 }, []string{cause.DiskFull}},
		{"containerd", func(f *Facts) { f.Machine.Containerd.Down = "connection refused" }, []string{cause.ContainerdDown}},
		{"old containerd", func(f *Facts) { f.Machine.Containerd.Version = "1.4.13~ds1" }, []string{cause.ContainerdVersion}},
		{"a runtime", func(f *Facts) {
			f.Machine.Runtimes = []Runtime{{Name: "runc", Kind: "runc", Version: "1.1.5+ds1"}, {Name: "/opt/other"}, {Name: "/opt/crun", Kind: "crun", Version: "1.8.1"}}
		}, nil},
		{"no runtime", func(f *Facts) { f.Machine.Runtimes = []Runtime{{Name: "runc", Problem: "is not in containerd's PATH"}} }, []string{cause.NoRuntime}},
		{"old runtime", func(f *Facts) { f.Machine.Runtimes = []Runtime{{Name: "crun", Kind: "crun", Version: "0.19"}} }, []string{cause.NoRuntime}},
		{"no bridge family", func(f *Facts) { f.Machine.Missing = []feature.Missing{{Feature: feature.BridgeFamily}} }, []string{cause.Kernel}},
		{"an optional module", func(f *Facts) { f.Machine.Missing = []feature.Missing{{Feature: feature.Socket}} }, []string{cause.Kernel}},
		{"an unused module", func(f *Facts) { f.Machine.Missing = []feature.Missing{{Feature: feature.RejectIPv6}} }, nil},
		{"a module that the agent waits for", func(f *Facts) {
			f.Machine.Missing = []feature.Missing{{Feature: feature.Masquerade}}
			f.Status = []api.Check{{Name: cause.Kernel, State: api.Err, Reason: "refused; fix: modprobe nft_masq"}}
		}, []string{cause.Kernel}},
		{"refused BPF", func(f *Facts) {
			f.Machine.Missing = []feature.Missing{{Feature: feature.BPF, Err: unix.EPERM}}
			f.Status = []api.Check{{Name: cause.FastPath, State: api.Warn, Reason: "refused"}}
		}, []string{cause.FastPath}},
		{"ptrace", func(f *Facts) { f.Machine.Ptrace = "ptrace is not permitted" }, []string{cause.Ptrace}},
		{"nothing is held", func(f *Facts) { f.Machine.Ptrace, f.Machine.HoldOff = "ptrace is not permitted", true }, nil},
		{"agent and its port", func(f *Facts) {
			f.AgentDown = "no socket"
			f.Machine.Ports = []Port{{Address: netip.MustParseAddrPort("127.0.0.1:9642"), Use: "metrics"}}
		}, []string{cause.PortTaken, cause.AgentDown}},
		{"no leader", func(f *Facts) {
			f.Status[0] = api.Check{Name: api.CheckLeader, State: api.Warn, Reason: "no leader answers"}
			f.Peers[0].Silent = "connection refused"
		}, []string{cause.NoLeader, cause.AgentDown}},
		{"what the agent says itself", func(f *Facts) {
			f.Status = append(f.Status, api.Check{Name: "membership", State: api.Err, Reason: "removed"})
		}, []string{"membership"}},
		{"a network of Docker in the way", func(f *Facts) {
			f.Status = append(f.Status, api.Check{Name: cause.DockerNetwork, State: api.Warn, Reason: "type `docker network rm web`"})
		}, []string{cause.DockerNetwork}},
		{"a node without an address", func(f *Facts) {
			f.Routes[0].State, f.Routes[0].Gateway = routes.NotAdjacent, netip.Addr{}
		}, []string{cause.NotAdjacent}},
		{"networkd", func(f *Facts) {
			f.Machine.Managers = []Manager{missing(cause.Networkd, networkdLinks), missing(cause.Networkd, networkdRoutes)}
		}, []string{cause.Networkd, cause.Networkd}},
		{"connections", func(f *Facts) { f.Machine.Connections, f.Machine.ConnectionLimit = 262100, 262144 }, []string{cause.Connections}},
		{"many connections", func(f *Facts) { f.Machine.Connections, f.Machine.ConnectionLimit = 240000, 262144 }, []string{cause.Connections}},
		{"neighbours", func(f *Facts) { f.Machine.NeighbourLimit = 2 }, []string{cause.NeighbourTable}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			f := healthy()
			tt.change(&f)
			found := evaluate(f)
			var got []string
			for _, c := range found {
				got = append(got, c.Code)
				if c.Message == "" || c.Mend == "" || c.Mend == hint.Unknown || c.Node != "a" || c.Subject == "" {
					t.Errorf("incomplete: %+v", c)
				}
			}
			if !slices.Equal(got, tt.want) {
				t.Errorf("got %v, want %v\n%+v", got, tt.want, found)
			}
		})
	}
}

// TestIncompleteFix: a fact that lacks a name yields a finding, but no command with a gap.
func TestIncompleteFix(t *testing.T) {
	t.Parallel()
	f := healthy()
	f.Conditions = []routes.Condition{{Name: "rp_filter", Reason: "strict"}}
	if found := Judge(f); len(found) != 1 || found[0].Mend != hint.Unknown {
		t.Errorf("got %+v", found)
	}
}

func connected(prefix string, table uint32) nlx.TableRoute {
	return nlx.TableRoute{Route: nlx.Route{Dst: netip.MustParsePrefix(prefix), Index: 9, Type: unix.RTN_UNICAST, Scope: unix.RT_SCOPE_LINK}, Table: table}
}

// TestSetupsHaveKnownCodes requires a row in the table of causes for the code of each broken set-up.
func TestSetupsHaveKnownCodes(t *testing.T) {
	t.Parallel()
	list, err := broken.Load("../../../testdata/broken")
	if err != nil {
		t.Fatal(err)
	}
	if len(list.Broken) < 30 || len(list.Healthy) < 5 {
		t.Errorf("%d broken and %d healthy set-ups, at least 30 and 5 are promised", len(list.Broken), len(list.Healthy))
	}
	for _, s := range list.Broken {
		if cause.KindOf(s.Code).Code == "" {
			t.Errorf("cause.Kinds has no row for %s, the code of the set-up %s", s.Code, s.Name)
		}
	}
}

// A node without containers is checked with an address that none of its WireGuard clients has.
func TestSampleAddressIsNoClient(t *testing.T) {
	f := healthy()
	f.Endpoints = nil
	for _, client := range []string{"172.16.0.3/32", "172.16.0.2/32"} {
		f.Routes = append(f.Routes, routes.Status{Route: routes.Route{Destination: netip.MustParsePrefix(client), Device: "stellar-wg"}, State: routes.OK})
	}
	if got, want := f.senders()[0].Local.Address, netip.MustParseAddr("172.16.0.4"); got != want {
		t.Errorf("the sample address is %s, want %s", got, want)
	}
}
