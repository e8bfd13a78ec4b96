package forwards

import (
	"net/netip"
	"slices"
	"testing"

	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/ipam"
)

// TestVisitors plans a port to the network proxy, on a listener that also has a container of each network.
func TestVisitors(t *testing.T) {
	t.Parallel()
	const public = "198.51.100.1"
	prefix := netip.MustParsePrefix
	networks := addressesOf([]ipam.Network{
		{Name: ipam.DefaultNetwork, ID: 1, Prefix: prefix("10.0.0.0/15")},
		{Name: "proxy", ID: 2, Prefix: prefix("10.1.0.0/17")},
		{Name: "blog", ID: 3, Prefix: prefix("10.1.128.0/17")},
	})
	endpoints := []directory.Endpoint{
		{Network: "proxy", ConnectedAddress: netip.MustParseAddr("172.18.0.2")},
		{Network: "blog", ConnectedAddress: netip.MustParseAddr("172.19.0.2")},
	}
	ofProxy := []string{"10.1.0.0/17", "172.18.0.2/32"}
	for _, tt := range []struct {
		name, link string
		list       ipam.AllowFrom
		grant      ipam.Grant
		admits     bool
		insiders   []string
	}{
		{name: "no list", link: public, admits: true, insiders: ofProxy},
		{name: "no public address", link: "192.168.1.2", insiders: ofProxy},
		{name: "a list of private addresses", link: public, list: ipam.AllowPrivate, insiders: ofProxy},
		{name: "a list with the public address", link: public, list: public + "/32", admits: true, insiders: ofProxy},
		{
			name: "a grant to the port", link: public, list: ipam.AllowNone, insiders: append([]string{"10.0.0.0/16"}, ofProxy...),
			grant: ipam.Grant{From: ipam.DefaultNetwork, To: "proxy", Protocol: ipam.ProtocolTCP, Port: 80},
		},
		{
			name: "a grant to another port", link: public, list: ipam.AllowNone, insiders: ofProxy,
			grant: ipam.Grant{From: "blog", To: "proxy", Protocol: ipam.ProtocolTCP, Port: 81},
		},
	} {
		port := ipam.PortForward{ListenPort: ipam.ListenPort{Node: "server", Protocol: ipam.ProtocolTCP, Port: 8080, Count: 1}, Network: "proxy", TargetPort: 80}
		port.AllowFrom = tt.list
		p := Planner{Self: "server", Endpoints: func() []directory.Endpoint { return endpoints }, Directory: Directory{
			Machines: []Machine{{ID: "server", Name: "server", Link: netip.MustParseAddr(tt.link)}}, Networks: networks, Grants: []ipam.Grant{tt.grant},
		}}
		got := p.planContainers(port)
		isSame := slices.EqualFunc(got.Insiders, tt.insiders, func(have netip.Prefix, want string) bool { return have.String() == want })
		if got.AdmitsVisitors != tt.admits || !isSame {
			t.Errorf("%s: got %+v, want the insiders %v, and visitors: %t", tt.name, got, tt.insiders, tt.admits)
		}
		port.Private = true
		if got := p.planContainers(port); got != nil {
			t.Errorf("%s: a private port has %+v", tt.name, got)
		}
	}
}
