package check

import (
	"net/netip"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/diagnose/trace"
	"stellar.io/stellar/internal/linux/feature"
	"stellar.io/stellar/internal/testx/fakehost"
)

// evaluate does the part of Collect that follows the snapshots, and then calls Judge.
func evaluate(f Facts) []api.CheckFinding {
	fakehost.Of(&f.Snapshot)
	fakehost.Of(&f.IPv6.Snapshot)
	f.ContainerFindings, f.PathFindings = f.containerFindings(), f.forwardingFindings()
	if f.IPv6.Links != nil {
		f.IPv6.PathFindings = f.ipv6Findings()
	}
	return Judge(f)
}

// containerFixture is the node of healthy, with the namespace of its container.
type containerFixture struct {
	f            *Facts
	in           *ContainerInterface
	host, inside fakehost.Namespace
}

func newContainerFixture() containerFixture {
	f, inside := healthy(), fakehost.New()
	addr := f.Endpoints[0].Addr
	inside.AddLink("eth0", "veth", macA, "172.16.0.2/22")
	inside.AddRoute("172.16.0.0/12 via 172.16.0.1 dev eth0")
	inside.AddRoute("0.0.0.0/0 via 172.16.0.1 dev eth0")
	f.MACs = map[netip.Addr]string{addr: macA}
	f.Interfaces = []ContainerInterface{{Who: "default/a1", Ifname: "eth0", HostIfname: "vethx", Address: addr, Out: true, IPv4: inside.Snapshot}}
	c := containerFixture{&f, &f.Interfaces[0], fakehost.Of(&f.Snapshot), inside}
	c.host.SetMAC("stellar0", macB)
	return c
}

// addNetwork gives the container a second interface, and the source rule of its first one.
func (c containerFixture) addNetwork() {
	c.inside.AddLink("eth1", "veth", macX, "10.8.0.2/32")
	c.inside.AddRoute("10.8.0.0/16 via 169.254.1.1 dev eth1")
	c.inside.AddRoute("0.0.0.0/0 via 172.16.0.1 dev eth0 table 7")
	c.inside.AddRuleFrom(100, "172.16.0.2/32", 7)
	c.in.Siblings = []string{"eth1"}
}

// addVPN sends all packets of the container into a tunnel.
func (c containerFixture) addVPN() {
	c.inside.AddLink("tun0", "tuntap", macX)
	c.inside.AddRoute("0.0.0.0/0 dev tun0 table 51820")
	c.inside.AddRule(90, 51820)
}

func (c containerFixture) connect() {
	c.in.Connected = ConnectedContainer{Name: "web", Address: netip.MustParseAddr("172.18.0.2")}
}

// TestContainerPath breaks each hop between a container and its host. check must name only the cause, and a trace from
// that container to another node must name the same one, unless the case says otherwise.
func TestContainerPath(t *testing.T) {
	t.Parallel()
	type fixture = containerFixture
	const same = "same"
	for _, tt := range []struct {
		name         string
		check, trace string
		change       func(fixture)
	}{
		{"healthy", "", same, func(fixture) {}},
		{"interface down", cause.ContainerLinkDown, same, func(c fixture) {
			c.inside.SetDown("eth0")
			c.host.LoseCarrier("vethx")
		}},
		{"interface renamed", "", cause.ContainerLinkDown, func(c fixture) { c.inside.Dev("eth0").Name = "net0" }},
		{"address gone", cause.ContainerAddress, same, func(c fixture) { c.inside.FlushAddrs("eth0") }},
		{"MAC address changed", cause.ContainerMAC, same, func(c fixture) { c.inside.SetMAC("eth0", macX) }},
		{"no routes", cause.ContainerRoute, same, func(c fixture) { c.inside.Tables = nil }},
		{"another gateway", cause.ContainerRoute, same, func(c fixture) {
			c.inside.ReplaceRoute("172.16.0.0/12 via 172.16.0.9 dev eth0")
		}},
		{"no default route", cause.DefaultRoute, "", func(c fixture) { c.inside.DelRoute("0.0.0.0/0") }},
		{"two default routes", cause.DefaultRoute, "", func(c fixture) { c.inside.AddRoute("0.0.0.0/0 dev eth0") }},
		{"a VPN", "", cause.ContainerRoute, fixture.addVPN},
		{"a VPN in a connected network", cause.ContainerFilter, cause.ContainerRoute, func(c fixture) {
			c.connect()
			c.addVPN()
		}},
		{"no translation", cause.ContainerFilter, "", func(c fixture) {
			c.connect()
			c.in.Connected.LacksTranslation = true
		}},
		{"no translation, for want of a module", cause.Kernel, "", func(c fixture) {
			c.connect()
			c.in.Connected.LacksTranslation, c.f.Machine.Missing = true, []feature.Missing{{Feature: feature.Socket}}
		}},
		{"two networks", "", same, fixture.addNetwork},
		{"no source rule", cause.ContainerRoute, "", func(c fixture) {
			c.addNetwork()
			c.inside.Rules = c.inside.Rules[1:]
		}},
		{"two networks and wg-quick, whose rules come first", "", same, func(c fixture) {
			c.addNetwork()
			c.inside.AddRoute("10.8.0.0/16 via 169.254.1.1 dev eth1 table 9") // as by "lookup main suppress_prefixlength 0"
			c.inside.AddRule(90, 9)
		}},
		{"a kill switch that exempts the cluster", "", same, func(c fixture) {
			c.inside.AddRoute("192.0.0.0/2 type unreachable table 9")
			c.inside.AddRule(90, 9)
		}},
		{"the program has moved the default route", "", same, func(c fixture) {
			c.addNetwork()
			c.inside.AddRoute("192.0.0.0/2 via 169.254.1.1 dev eth1")
		}},
		{"a granted network by the wrong interface", cause.ContainerRoute, "", func(c fixture) {
			c.addNetwork()
			c.in.Targets = []Target{{Addr: netip.MustParseAddr("10.8.1.1"), By: []string{"eth0"}}}
		}},
		{"a network that both interfaces reach", "", same, func(c fixture) {
			c.addNetwork()
			c.in.Targets = []Target{{Addr: netip.MustParseAddr("10.8.1.1"), By: []string{"eth0", "eth1"}}}
		}},
		{"static neighbour entry", cause.ContainerNeighbour, same, func(c fixture) {
			c.inside.SetNeighbour("eth0", "172.16.0.1", macX, unix.NUD_PERMANENT)
		}},
		{"learned neighbour entry", "", cause.ContainerNeighbour, func(c fixture) {
			c.inside.SetNeighbour("eth0", "172.16.0.1", macX, unix.NUD_STALE)
		}},
		{"host end down", cause.HostLinkDown, same, func(c fixture) {
			c.host.SetDown("vethx")
			c.inside.LoseCarrier("eth0")
		}},
		{"port blocked", cause.HostLinkBridge, same, func(c fixture) { c.host.Dev("vethx").Forwarding = false }},
		{"the bridge's name is taken", cause.BridgeMissing, same, func(c fixture) { c.host.Dev("stellar0").Kind = "dummy" }},
		{"the host's static neighbour entry", cause.Neighbour, same, func(c fixture) {
			c.host.SetNeighbour("stellar0", "172.16.0.2", macX, unix.NUD_PERMANENT)
		}},
	} {
		c := newContainerFixture()
		tt.change(c)
		var codes []string
		for _, found := range evaluate(*c.f) {
			codes = append(codes, found.Code)
		}
		if got := strings.Join(codes, " "); got != tt.check {
			t.Errorf("%s: check finds %q, want %q", tt.name, got, tt.check)
		}
		if tt.trace == same {
			tt.trace = tt.check
		}
		if got := c.tracedCause(); got != tt.trace {
			t.Errorf("%s: trace finds %q, want %q", tt.name, got, tt.trace)
		}
	}
}

// A node that has been removed, or is still starting, does not know its subnet and gateway.
func TestContainersWithoutSubnet(t *testing.T) {
	t.Parallel()
	f := healthy()
	f.Subnet, f.Gateway = netip.Prefix{}, netip.Addr{}
	if found := evaluate(f); len(found) != 0 {
		t.Errorf("got %+v", found)
	}
}

// tracedCause returns the code of the first broken hop from the container to node b, and back.
func (c containerFixture) tracedCause() string {
	path := c.f.pathFrom(c.f.Endpoints[0], *c.in)
	peer := c.f.Peers[0]
	path.Endpoint.Known, path.Endpoint.Up = true, true
	path.HostIP, path.NextHop, path.PeerSubnet = c.f.Address.Addr(), peer.Address.Addr(), peer.Subnet
	path.Remote.Node, path.PeerRoute = peer.Name, c.f.Routes[0]
	path.Answers, path.Asked = c.f.Answers[path.NextHop]
	if found := trace.Join(path.Local, path.Remote, trace.Side(&path), nil, nil).Cause; found != nil {
		return found.Code
	}
	return ""
}
