package diagnose

import (
	"net/netip"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/ipam"
)

func TestFind(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("0123456789abcdef", 4)
	at := func(node, ns, id, address, down string) entry {
		p := entry{node: ipam.NodeID(node), ref: api.EndpointRef{Namespace: ns, Container: id, Ifname: "eth0"}, name: ns + "/" + id, down: down}
		if address != "" {
			p.address = netip.MustParseAddr(address)
		}
		return p
	}
	named := func(p entry, hostname string) entry {
		p.dnsNames = dnsNames(ipam.Lease{Owner: ipam.Owner{ID: p.ref.Container}, Hostname: hostname, Subnet: ipam.SubnetKey{Network: "default"}}, ipam.LeaseNames{Aliases: "alias-" + hostname})
		return p
	}
	called := func(p entry, name string) entry {
		p.engineName = name
		return p
	}
	d := nameTable{
		remoteEndpoints: func() []api.Endpoint {
			return []api.Endpoint{
				{Namespace: "default", Container: "c6", Address: netip.MustParseAddr("172.16.4.11"), Name: "cache"},
				{Namespace: "default", Container: "c7", Address: netip.MustParseAddr("172.16.4.12"), Name: "queue"},
			}
		},
		nodeName: func(id ipam.NodeID) string { return "n" + string(id) },
		nodes: []entry{
			{node: "1", name: "alpha", address: netip.MustParseAddr("192.0.2.1")}, {node: "2", name: "beta", address: netip.MustParseAddr("192.0.2.2")},
			{node: "3", name: "lonely"}, {node: "3", name: "gamma", address: netip.MustParseAddr("192.0.2.3")},
		},
		endpoints: []entry{
			at("1", "default", "web", "172.16.0.2", ""), at("2", "default", "db", "172.16.4.2", ""), at("2", "prod", "db", "172.16.4.3", ""),
			at("1", "default", "both", "172.16.0.3", ""), at("2", "default", "both", "172.16.4.4", ""),
			at("1", "default", "alpha", "172.16.0.4", ""), at("1", "default", long, "172.16.0.5", ""),
			at("1", "default", "bad", "", "rejected: host network"), at("1", "default", "stopped", "172.16.0.6", "bound"),
			named(at("1", "default", "c1", "172.16.0.7", ""), "front"), named(at("2", "prod", "c2", "172.16.4.7", ""), "front"),
			named(at("2", "default", "c3", "172.16.4.8", ""), "shop"), named(at("2", "default", "c4", "172.16.4.9", ""), "web"),
			named(at("2", "default", "pod", "172.16.4.10", ""), "app"), named(at("2", "default", "pod-1", "172.16.4.10", ""), "app"),
			named(at("1", "default", "c5", "172.16.0.8", ""), "012345"),
			called(at("1", "default", "c8", "172.16.0.9", ""), "cache"), called(at("1", "default", "c9", "172.16.0.10", ""), "gamma"),
			called(at("1", "default", "c10", "172.16.0.11", ""), "shop2"), named(at("1", "default", "c11", "172.16.0.12", ""), "shop2"),
			at("2", "default", "c6", "172.16.4.11", ""), at("2", "default", "c7", "172.16.4.12", ""),
			named(at("1", "default", "off", "", "rejected: x"), "down"), named(at("1", "default", "off2", "", "rejected: x"), "down"),
		},
	}
	for _, tt := range []struct {
		in, name, address string
		node              ipam.NodeID
		code              api.Code // "": found
		says              string
	}{
		{in: "web", name: "default/web", address: "172.16.0.2", node: "1"},
		{in: "default/db", name: "default/db", address: "172.16.4.2", node: "2"},
		{in: "0123456", name: "default/" + long, address: "172.16.0.5", node: "1"},
		{in: "012345", name: "default/c5", address: "172.16.0.8", node: "1"}, // a hostname counts more than a beginning
		{in: "shop", name: "default/c3", address: "172.16.4.8", node: "2"},
		{in: "default/shop", name: "default/c3", address: "172.16.4.8", node: "2"},
		{in: "alias-shop", name: "default/c3", address: "172.16.4.8", node: "2"},
		{in: "prod/front", name: "prod/c2", address: "172.16.4.7", node: "2"},
		{in: "app", name: "default/pod", address: "172.16.4.10", node: "2"},
		{in: "queue", name: "default/c7", address: "172.16.4.12", node: "2"}, // what nerdctl calls it on its node
		{in: "gamma", name: "gamma", address: "192.0.2.3", node: "3"},        // a node goes before what nerdctl calls a container
		{in: "shop2", name: "default/c10", address: "172.16.0.11", node: "1"},
		{in: "cache", code: api.CodeConflict, says: "default/c8, called cache, on node n1 (172.16.0.9), default/c6, called cache, on node n2 (172.16.4.11)"},
		{in: "front", code: api.CodeConflict, says: "default/c1 on node n1 (172.16.0.7), prod/c2 on node n2 (172.16.4.7)"},
		{in: "down", code: api.CodeConflict, says: "default/off on node n1, default/off2 on node n1"},
		{in: "prod/shop", code: api.CodeNotFound},
		{in: "default/0123", name: "default/" + long, address: "172.16.0.5", node: "1"},
		{in: "beta", name: "beta", address: "192.0.2.2", node: "2"},
		{in: "172.16.4.3", name: "prod/db", address: "172.16.4.3", node: "2"},
		{in: "192.0.2.1", name: "alpha", address: "192.0.2.1", node: "1"},
		{in: "203.0.113.7", name: "203.0.113.7", address: "203.0.113.7"},
		{in: "we", code: api.CodeNotFound, says: "no container, node or address"},
		{in: "other/web", code: api.CodeNotFound},
		{in: "default/beta", code: api.CodeNotFound},
		{in: "", code: api.CodeNotFound},
		{in: "/", code: api.CodeNotFound},
		{in: "default/", code: api.CodeNotFound},
		{in: "db", code: api.CodeConflict, says: "default/db on node n2 (172.16.4.2), prod/db on node n2 (172.16.4.3)"},
		{in: "default/both", code: api.CodeConflict, says: "default/both on node n1 (172.16.0.3), default/both on node n2 (172.16.4.4)"},
		{in: "alpha", name: "default/alpha", address: "172.16.0.4", node: "1"}, // not the node
		{in: "172.16.4.0/22", code: api.CodeInvalid, says: "a prefix"},
		{in: "2001:db8::1", name: "2001:db8::1", address: "2001:db8::1"},
		{in: "bad", code: api.CodeConflict, says: "no address: it is rejected: host network"},
		{in: "lonely", code: api.CodeConflict, says: "lonely has no address"},
	} {
		got, err := d.findTarget(tt.in)
		if tt.code != "" {
			if err == nil || api.CodeOf(err) != tt.code || !strings.Contains(err.Error(), tt.says) || membership.HintOf(err) == "" {
				t.Errorf("%q: %+v, %v (%s)", tt.in, got, err, membership.HintOf(err))
			}
			continue
		}
		if err != nil || got.name != tt.name || got.node != tt.node || got.address.String() != tt.address {
			t.Errorf("%q: %+v, %v", tt.in, got, err)
		}
	}
	for in, says := range map[string]string{
		"203.0.113.7": "belongs to no container and no node", "bad": "it is rejected: host network", "stopped": "it is bound", "nothing": "no container",
	} {
		if _, err := d.findSource(in); err == nil || !strings.Contains(err.Error(), says) || membership.HintOf(err) == "" {
			t.Errorf("from %q: %v", in, err)
		}
	}
	if p, err := d.findSource("lonely"); err != nil || p.node != "3" {
		t.Errorf("a node needs no address to send: %+v, %v", p, err)
	}
}

func TestMisspelledNameGetsOneHint(t *testing.T) {
	t.Parallel()
	d := nameTable{endpoints: []entry{{ref: api.EndpointRef{Namespace: "default", Container: "c1"}, engineName: "gallery"}}}
	if _, err := d.find("galery"); membership.HintOf(err) != ": did you mean gallery?" {
		t.Errorf("got %v%s", err, membership.HintOf(err))
	}
}

func TestTargetInSourcesNamespace(t *testing.T) {
	t.Parallel()
	at := func(namespace, id, called string) entry {
		return entry{ref: api.EndpointRef{Namespace: namespace, Container: id}, engineName: called, name: namespace + "/" + id}
	}
	d := nameTable{endpoints: []entry{at("prod", "db", ""), at("staging", "db", ""), at("prod", "c1", "cache"), at("moby", "c2", "cache")}}
	for _, tt := range []struct{ source, typed, want string }{
		{"prod", "db", "prod/db"}, {"staging", "db", "staging/db"}, {"prod", "staging/db", "staging/db"},
		{"prod", "cache", "prod/c1"}, {"default", "cache", "moby/c2"},
	} {
		d.source = at(tt.source, "app", "")
		if got, err := d.find(tt.typed); err != nil || got.name != tt.want {
			t.Errorf("%s from %s is %q (%v), want %q", tt.typed, tt.source, got.name, err, tt.want)
		}
	}
}

// serviceNames returns a name table with the projects "blog" and "shop". All running containers are in the network
// "proxy", and the node "attic" does not report its services.
func serviceNames() nameTable {
	instances := []api.ServiceInstance{
		{Project: "blog", Service: "app", Node: "home", State: api.ServiceRunning},
		{Project: "blog", Service: "cache", Node: "home", State: api.ServiceRunning},
		{Project: "blog", Service: "job", Node: "home", State: api.ServiceCompleted},
		{Project: "shop", Service: "app", Node: "home", State: api.ServiceCrashed, Networks: []string{"edge", "shop-default"}},
		{Project: "shop", Service: "cache", Node: "attic", State: api.ServiceUnknown},
		{Project: "shop", Service: "db", Node: "home", State: api.ServiceStopped},
		{Project: "shop", Service: "db", Node: "server", State: api.ServiceRunning, Copy: api.CopyStray},
		{Project: "shop", Service: "job", Node: "home", State: api.ServiceCompleted},
		{Project: "shop", Service: "web", Node: "home", State: api.ServiceCrashed},
		{Project: "shop", Service: "web", Node: "server", State: api.ServiceRunning, Copy: api.CopyReplica},
	}
	d := nameTable{nodeName: func(id ipam.NodeID) string { return string(id) }, services: func() []api.ServiceInstance { return instances }}
	for i := range instances {
		s := &instances[i]
		id := s.Project + "-" + s.Service + "@" + s.Node
		if s.State != api.ServiceUnknown {
			s.Container, s.Name = id, s.Project+"-"+s.Service+"-1"
		}
		if s.State == api.ServiceRunning || s.State == api.ServiceUnknown {
			at := entry{node: ipam.NodeID(s.Node), ref: api.EndpointRef{Container: id}, project: s.Project, network: "proxy"}
			at.address = netip.AddrFrom4([4]byte{10, 64, 0, byte(i)})
			d.endpoints = append(d.endpoints, at.withService(s.Service))
		}
	}
	return d
}

// TestCrashedServiceOfSharedNetwork resolves the name "app" for a trace that starts at a proxy. Two services have that
// name. The crashed service must win, because only that service shares a network with the proxy.
func TestCrashedServiceOfSharedNetwork(t *testing.T) {
	t.Parallel()
	d := serviceNames()
	d.source = entry{project: "traefik", network: "edge"}
	if at, err := d.findWithServices("app"); err != nil || at.project != "shop" {
		t.Errorf("app is %+v, %v", at, err)
	}
}

func TestFindWithServices(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ name, source, typed, want string }{
		{"a crashed service hides another project's", "shop", "app", "shop-app@home"},
		{"another project's crash does not matter", "blog", "app", "blog-app@home"},
		{"an outsider gets the container that runs", "", "app", "blog-app@home"},
		{"a crashed container by its name", "blog", "shop-app-1", "shop-app@home"},
		{"a crashed service in its network", "blog", "app.shop-default", "shop-app@home"},
		{"a silent node's lease", "shop", "cache", "shop-cache@attic"},
		{"no name leads to a stray copy", "shop", "db", "shop-db@home"},
		{"no outsider's name leads to a stray copy", "", "db", "shop-db@home"},
		{"a stray copy by its ID", "shop", "shop-db@server", "shop-db@server"},
		{"the replica that runs", "shop", "web", "shop-web@server"},
		{"the source's job", "blog", "job", "blog-job@home"},
		{"two projects' jobs", "", "job", string(api.CodeConflict)},
		{"no service", "shop", "ap", string(api.CodeNotFound)},
	} {
		d := serviceNames()
		d.source = entry{project: tt.source, network: "proxy"}
		at, err := d.findWithServices(tt.typed)
		got := at.ref.Container
		if err != nil {
			got = string(api.CodeOf(err))
		} else if at.service != nil {
			got = at.service.Container
		}
		if got != tt.want {
			t.Errorf("%s: %q is %s (%v), want %s", tt.name, tt.typed, got, err, tt.want)
		}
	}
}
