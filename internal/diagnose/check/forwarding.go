package check

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/diagnose/trace"
	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/uplinks"
	"stellar.io/stellar/netsetup"
	"stellar.io/stellar/routes"
)

// This file chooses the sample paths that the host forwards. Package trace has the rules for their hops.

// maxSamples limits the containers, the peers and the clients whose paths are evaluated.
const maxSamples = 256

// remoteClient is a sample address that only a default route should match. It is from the benchmarking range of
// RFC 2544.
var remoteClient = netip.MustParseAddr("198.18.77.77")

// Source is a temporary endpoint or a container on this node, which stands for all containers of its network.
type Source struct {
	Network    string
	Internal   bool
	Addr       netip.Addr
	HostIfname string
}

// sender is a path whose remote end is still to be chosen.
type sender struct {
	trace.Facts
	internal bool // its network may have no way out
}

// hostFacts returns the input of the rules that concern no container.
func (f *Facts) hostFacts() *trace.Facts {
	return &trace.Facts{
		Node: f.Node, AgentDown: f.AgentDown != "", Host: &f.Snapshot, Uplinks: f.Uplinks, DockerMajor: f.Docker.Major,
		Remote: api.TraceEnd{Kind: api.TraceOutside, Address: remoteClient},
	}
}

// senderAt returns the sender for a container's address, and the host's end of its veth pair.
func (f *Facts) senderAt(addr netip.Addr, hostIfname string) sender {
	inDefault := f.Subnet.Contains(addr)
	path := *f.hostFacts()
	path.Local, path.HostIfname = api.TraceEnd{Kind: api.TraceContainer, Address: addr}, hostIfname
	path.Routed, path.BridgeName, path.HostIP = f.Routed || !inDefault, f.Bridge, f.Address.Addr()
	path.Network, path.Subnet, path.DNS = f.rangeOf(addr), f.Subnet, f.DNS
	path.Masquerade = f.Masquerade && inDefault
	return sender{Facts: path, internal: !inDefault}
}

// senders returns a sender for the default network, for named networks, and for each managed Docker network.
func (f *Facts) senders() (all []sender) {
	for _, s := range f.Temporary {
		if named := f.senderAt(s.Addr, s.HostIfname); named.Routed {
			named.internal = s.Internal
			all = append(all, named)
		}
	}
	switch hasDefault := slices.ContainsFunc(all, f.isInDefault); {
	case hasDefault:
	case len(f.Endpoints) > 0:
		all = slices.Insert(all, 0, f.senderAt(f.Endpoints[0].Addr, f.Endpoints[0].HostIfname))
	case !f.Routed:
		all = slices.Insert(all, 0, f.senderAt(f.sampleAddress(), ""))
	}
	if len(f.Temporary) == 0 && len(f.Beside) > 0 {
		all = append(all, f.senderAt(f.Beside[0].Addr, f.Beside[0].HostIfname))
	}
	for _, s := range f.Docker.Senders {
		onBridge := f.senderAt(s.Addr, "")
		onBridge.Routed, onBridge.BridgeName, onBridge.internal = false, s.HostIfname, s.Internal
		if !f.lacksDockerRules(s.HostIfname) { // A drop would be a consequence, and an exception the wrong fix.
			all = append(all, onBridge)
		}
	}
	return all
}

func (f *Facts) isInDefault(s sender) bool { return f.Subnet.Contains(s.Local.Address) }

func (f *Facts) lacksDockerRules(bridge string) bool {
	return f.FiltersRead && slices.ContainsFunc(f.Docker.Bridges, func(b firewall.DockerBridge) bool {
		return b.Name == bridge && !f.Filters.DockerFilters(b)
	})
}

// sampleAddress returns an address that a container could have. The kernel refuses a WireGuard client's address as a
// source on the bridge.
func (f *Facts) sampleAddress() netip.Addr {
	addr := sampleIn(f.Subnet)
	isClient := func(r routes.Status) bool { return r.Destination.IsSingleIP() && r.Destination.Addr() == addr }
	for slices.ContainsFunc(f.Routes, isClient) {
		addr = addr.Next()
	}
	return addr
}

// sampleIn returns the first address that a container of a subnet can have.
func sampleIn(subnet netip.Prefix) netip.Addr { return subnet.Addr().Next().Next() }

// clientSenders returns a sender for each WireGuard client.
func (f *Facts) clientSenders() (all []sender) {
	for _, c := range f.Clients[:min(len(f.Clients), maxSamples)] {
		s := f.senderAt(c.Addr, f.Tunnel)
		s.Routed, s.Client = true, &trace.Client{}
		if f.Tunnel != "" {
			all = append(all, s)
		}
	}
	return all
}

// toPeers returns the paths from a sender to at most limit other nodes of its network.
func (f *Facts) toPeers(s sender, limit int) (paths []trace.Facts) {
	for _, r := range f.Routes {
		if len(paths) == limit {
			break
		}
		remote := sampleIn(r.Destination)
		leadsToSubnet := r.Kind == routes.Via && r.Device != "" && !r.Destination.IsSingleIP()
		if !leadsToSubnet || f.networkOf(remote) != f.networkOf(s.Local.Address) {
			continue
		}
		path := s.Facts
		path.Remote = api.TraceEnd{Kind: api.TraceContainer, Node: r.Node, Address: remote}
		path.PeerSubnet, path.PeerRoute, path.NextHop = r.Destination, r, r.Gateway
		if !r.Gateway.IsValid() {
			path.Tunnel.Device = r.Device
		}
		paths = append(paths, path)
	}
	return paths
}

// between returns the path between two senders of this node.
func (f *Facts) between(from, to sender) trace.Facts {
	path := from.Facts
	path.Remote, path.RemoteIfname, path.SameNode = to.Local, to.HostIfname, true
	path.Switched = !from.Routed && !to.Routed && f.Subnet.Contains(to.Local.Address)
	if !to.Routed {
		path.RemoteBridge = to.BridgeName
	}
	return path
}

// toGateway returns a path without a remote end. It covers the sender's gateway interface, and the route back.
func toGateway(s sender) trace.Facts {
	s.Remote, s.SameNode = api.TraceEnd{}, true
	return s.Facts
}

// toOutside returns the path from a sender to the internet.
func (f *Facts) toOutside(s sender) trace.Facts {
	selectsExit := func(r nlx.PolicyRule) bool { return uplinks.IsExitTable(r.Table) && r.Src.Contains(s.Local.Address) }
	if slices.ContainsFunc(f.Rules, selectsExit) {
		s.Exit = &trace.Exit{}
	}
	return s.Facts
}

// samples returns the paths from each sender to all peers and to the outside. Each container adds only the paths to one
// peer and to one neighbour, so that the number of paths grows with the sum of both.
func (f *Facts) samples(senders []sender, containers []netsetup.Endpoint) (paths []trace.Facts) {
	for _, s := range senders {
		paths = append(paths, f.toPeers(s, maxSamples)...)
		if s.Routed || s.BridgeName != f.Bridge {
			paths = append(paths, f.between(s, s))
		}
		paths = append(paths, toGateway(s))
		if f.Masquerade && !s.internal {
			paths = append(paths, f.toOutside(s))
		}
	}
	firstOfNetwork := map[netip.Prefix]sender{}
	for _, e := range containers[:min(len(containers), maxSamples)] {
		s, network := f.senderAt(e.Addr, e.HostIfname), f.networkOf(e.Addr)
		paths = append(paths, f.toPeers(s, 1)...)
		if first, ok := firstOfNetwork[network]; ok {
			paths = append(paths, f.between(first, s), f.between(s, first))
		} else {
			paths, firstOfNetwork[network] = append(paths, toGateway(s)), s
		}
	}
	return paths
}

// clientSamples returns the paths from the WireGuard clients to the containers of this node and of others.
func (f *Facts) clientSamples(senders []sender) (paths []trace.Facts) {
	limit := maxSamples
	for _, client := range f.clientSenders() {
		paths = append(paths, f.toPeers(client, limit)...)
		limit = 1
		if i := slices.IndexFunc(senders, f.isInDefault); i >= 0 {
			paths = append(paths, f.between(client, senders[i]))
		}
	}
	return paths
}

// forwardingFindings evaluates the IPv4 paths through this host. The snapshot must still be open.
func (f *Facts) forwardingFindings() []api.CheckFinding {
	if !f.Subnet.IsValid() {
		return nil
	}
	senders, overlaps := f.senders(), f.overlappingRoutes()
	paths := append(f.samples(senders, slices.Concat(f.Endpoints, f.Beside)), f.clientSamples(senders)...)
	paths = slices.DeleteFunc(paths, func(p trace.Facts) bool { // The overlap has its own finding.
		return slices.ContainsFunc(overlaps, func(r nlx.TableRoute) bool {
			return r.Dst.Contains(p.Local.Address) || r.Dst.Contains(p.Remote.Address)
		})
	})
	return append(trace.ForwardingFindings(paths), trace.ArrivalFindings(f.hostFacts(), f.forwarders())...)
}

// forwarding reports the findings about the paths through this host. Those about the sysctl "forwarding" become one.
func (j *judgement) forwarding() {
	var first api.CheckFinding
	var devs, fixes []string
	for _, found := range slices.Concat(j.f.PathFindings, j.f.IPv6.PathFindings) {
		if found.Code != cause.Forwarding {
			j.recordOnce(found)
			continue
		}
		first = cmp.Or(first, found)
		devs, fixes = appendOnce(devs, found.Subject), appendOnce(fixes, found.Mend)
	}
	first.Mend = strings.Join(fixes, " && ")
	if len(devs) > 1 {
		first = affecting(first, "interface", devs)
	}
	if devs != nil {
		j.record(first)
	}
}

// dnsQueries evaluates the host's firewall for queries to the DNS server. It omits the containers if their probes have
// passed.
func (j *judgement) dnsQueries() {
	f := &j.f
	if !f.DNS.IsValid() || !f.Subnet.IsValid() {
		return
	}
	senders := f.clientSenders()
	probed := slices.ContainsFunc(f.Probes, func(p Probe) bool { return p.Peer == "" })
	failed := slices.ContainsFunc(f.Probes, func(p Probe) bool { return p.Peer == "" && p.Problem != "" })
	if !probed || failed {
		senders = append(f.senders(), senders...)
	}
	var paths []trace.Facts
	for _, s := range senders {
		s.Network, s.OtherRanges = f.Network, slices.DeleteFunc(slices.Clone(f.Others), f.Network.Overlaps)
		paths = append(paths, s.Facts)
	}
	j.recordAll(trace.DNSFindings(paths))
}
