package web_test

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/observe/web"
	"stellar.io/stellar/routes"
)

func (f *fake) Topology(context.Context) (web.Topology, error) {
	return answerOf(f, "Topology", func() web.Topology {
		t := f.topology
		t.Members = maps.Clone(t.Members)
		return t
	})
}

func (f *fake) Networks(context.Context) ([]api.Network, []api.NetworkGrant, error) {
	unlock, err := f.ask("Networks")
	defer unlock()
	return slices.Clone(f.networks), slices.Clone(f.grants), err
}

func (f *fake) Names(context.Context) ([]zone.Entry, error) {
	return answerOf(f, "Names", func() []zone.Entry { return slices.Clone(f.names) })
}

func (f *fake) Condition(context.Context) (web.Condition, error) {
	return answerOf(f, "Condition", func() web.Condition {
		return web.Condition{Services: f.services, External: f.external, Forwards: f.forwards, Report: f.report}
	})
}

// PeerEndpoints blocks for a node in f.hanging.
func (f *fake) PeerEndpoints(ctx context.Context, id string) ([]api.Endpoint, error) {
	var hangs bool
	list, err := answerOf(f, "PeerEndpoints", func() []api.Endpoint {
		hangs = f.hanging[id]
		return slices.Clone(f.replies[id])
	})
	if hangs {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return list, err
}

// addSites makes the first node the public relay, and puts the others into homes of a size.
func (f *fake) addSites(size int) {
	f.topology = web.Topology{Policy: routes.Policy{Relay: true}, Relay: f.nodes[0].ID, Members: map[string]web.Member{}}
	for i, n := range f.nodes {
		side := routes.Side{Tunnels: true}
		if i > 0 {
			side.LAN, side.Hidden = fmt.Sprint((i-1)/size), true
			f.nodes[i].Link = netip.AddrFrom4([4]byte{192, 168, 1, byte(10 + (i-1)%size)})
			f.nodes[i].Machine, f.nodes[i].RoundTripMs, f.nodes[i].LastAnswerMs = "alive", 12.5, 2000
		}
		if n.Status == api.NodeLost {
			f.nodes[i].Machine = "dead"
		}
		f.topology.Members[n.ID] = web.Member{Side: side}
	}
}

// addNetworks creates networks besides default, each with grants to the next ones.
func (f *fake) addNetworks(networks, grantsEach int) {
	name := func(i int) string { return fmt.Sprintf("net-%d", i%networks+1) }
	network := func(name string, p netip.Prefix) api.Network {
		return api.Network{Name: name, Subnet: p, Subnets: []netip.Prefix{p}, AllowFrom: "private", Nodes: len(f.nodes)}
	}
	f.networks, f.grants = []api.Network{network("default", netip.MustParsePrefix("172.16.0.0/12"))}, nil
	for i := range networks {
		n := network(name(i), netip.PrefixFrom(netip.AddrFrom4([4]byte{10, byte(i / 16), byte(i % 16 * 16), 0}), 20))
		if i%2 == 1 {
			n.Internal, n.AllowFrom, n.Project = true, "none", "shop"
		}
		f.networks = append(f.networks, n)
		for j := range grantsEach {
			f.grants = append(f.grants, api.NetworkGrant{From: name(i), To: name(i + j + 1), Port: "tcp/5432"})
		}
	}
}

// addNamesAndPorts gives each attached endpoint a name and a service. Every tenth publishes a
// port, which only its own node knows.
func (f *fake) addNamesAndPorts() {
	const domain = ".default.stellar.internal"
	nodes := map[string]api.Node{}
	for _, n := range f.nodes {
		nodes[n.Name] = n
	}
	f.names = []zone.Entry{{Name: "printer.stellar.internal", Type: "A", Value: "192.168.1.7", Source: "record", State: "answered"}}
	f.replies = map[string][]api.Endpoint{}
	for i, e := range f.endpoints {
		if e.State != api.StateAttached {
			continue
		}
		node := nodes[e.Node]
		host := zone.Entry{Name: e.Container + domain, Type: "A", Value: e.Address.String(), Node: e.Node, Source: "host", Container: "default/" + e.Container, State: "answered"}
		if node.Status == api.NodeLost {
			host.State = "machine does not answer"
		}
		service := host
		service.Name, service.Source = strings.Split(e.Container, "-")[0]+domain, "service"
		f.names = append(f.names, host, service)
		if i%10 == 0 {
			e.Ports = []api.PublishedPort{{Protocol: "tcp", HostPort: 8000 + i, ContainerPort: 80, Count: 1, Reach: "anyone"}}
		}
		if node.Self {
			f.endpoints[i] = e
		} else {
			f.replies[node.ID] = append(f.replies[node.ID], e)
		}
	}
}
