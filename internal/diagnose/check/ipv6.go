package check

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/base/ula"
	"stellar.io/stellar/internal/diagnose/host"
	"stellar.io/stellar/internal/diagnose/trace"
	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/service/apifinding"
	"stellar.io/stellar/netsetup"
	"stellar.io/stellar/routes"
)

// IPv6 holds the facts about IPv6 on this node. It is zero while IPv6 is off in the cluster.
type IPv6 struct {
	Prefix ula.Prefix
	// Host is the host-wide problem that keeps IPv6 from being set up on this node. It is zero if there is none.
	Host      cause.Finding
	Lacking   []NoIPv6    // running containers that have no IPv6 address
	Peers     []IPv6Peer  // the other nodes
	Published []Published // the ports that are open to IPv6 clients

	// The fields from here on are set by Collect.
	host.Snapshot
	Routes       []routes.Status
	PathFindings []api.CheckFinding
	IPv4Only     []IPv4Only
}

// The method "only" returns the published ports that serve IPv6 but not IPv4.
func (v IPv6) only() []Published {
	return slices.DeleteFunc(slices.Clone(v.Published), func(p Published) bool { return p.ServesIPv4() })
}

// NoIPv6 is a running container that has no IPv6 address.
type NoIPv6 struct{ Who, Name, Reason, Fix string }

// IPv6Peer is the IPv6 path to another node.
type IPv6Peer struct {
	Name    string
	Problem cause.Finding // why IPv6 cannot reach the peer; zero if the tunnel works
	// ClosedPort is the tunnel's UDP port. It is set only if the peer's WireGuard handshakes do not arrive.
	ClosedPort uint16
}

// IPv4Only is a published port whose program listens on IPv4 but not on IPv6.
type IPv4Only struct {
	Published
	Port    uint16 // the port inside the container
	Program string // empty if the program is unknown
}

// outsider6 has a sample client address for each reach of a published port.
var outsider6 = map[string]netip.Addr{
	publish.Anyone:  netip.MustParseAddr("2001:db8:77::77"),
	publish.Private: netip.MustParseAddr("fd77:7777:7777::77"),
}

// ipv6Findings evaluates the IPv6 paths through this host with the rules for IPv4. The snapshot must still be open.
func (f *Facts) ipv6Findings() []api.CheckFinding {
	v := &f.IPv6
	containers := slices.DeleteFunc(slices.Concat(f.Endpoints, f.Beside), func(e netsetup.Endpoint) bool {
		return !f.usesIPv6(e, ContainerInterface{})
	})
	var senders []sender
	if len(containers) > 0 {
		senders = append(senders, f.senderAt(containers[0].Addr, containers[0].HostIfname))
	}
	var paths []trace.Facts
	var arrivals []string
	for _, path := range f.samples(senders, containers) {
		if f.convertToIPv6(&path) {
			paths, arrivals = append(paths, path), appendOnce(appendOnce(arrivals, v.InternetDev()), path.Tunnel.Device)
		}
	}
	// The finding ipv6-peer explains a missing tunnel.
	withTunnel := slices.DeleteFunc(slices.Clone(v.Routes), func(r routes.Status) bool { return r.State == routes.NotAdjacent })
	return slices.Concat(trace.HostRouteFindings(f.hostFacts6(), withTunnel), trace.ForwardingFindings(paths),
		trace.ArrivalFindings(f.hostFacts6(), arrivals))
}

func (f *Facts) hostFacts6() *trace.Facts {
	facts := f.hostFacts()
	facts.IPv6, facts.Host = true, &f.IPv6.Snapshot
	return facts
}

// convertToIPv6 turns a sample path into its IPv6 counterpart, and reports whether the host has a route for that.
func (f *Facts) convertToIPv6(path *trace.Facts) bool {
	v := &f.IPv6
	path.UseIPv6(v.Prefix, netsetup.IPv6Gateway)
	path.Host = &v.Snapshot
	switch {
	case path.Remote.Kind == api.TraceOutside:
		path.Remote.Address, path.Port = outsider6[publish.Anyone], 443 // Other ports may be closed on purpose.
		return v.InternetDev() != "" && path.Exit == nil
	case path.SameNode:
		return true
	}
	r := v.MainRoute(path.Remote.Address)
	path.Tunnel.Device, path.PeerRoute = r.Dev, routes.Status{Device: r.Dev}
	return r.Usable() && r.Ours()
}

// ipv6 reports what only IPv6 can lack. It omits what the earlier findings about IPv4 explain.
func (j *judgement) ipv6() {
	v := &j.f.IPv6
	if h := v.Host; h.Code != "" {
		j.warnFix(h.Code, j.f.Node, h.Message, h.Fix())
		return
	}
	for _, c := range v.Lacking {
		if !j.hasError(c.Who) {
			found := apifinding.ForReport(LacksIPv6(c))
			found.Origin = c.Reason
			j.record(found)
		}
	}
	for _, p := range v.only() {
		j.exposed(p)
	}
	j.peers6()
	j.recordAll(trace.HostDefaultRouteFindings(j.f.hostFacts6()))
	for _, p := range v.IPv4Only {
		j.ipv4Only(p)
	}
	for _, p := range v.Published {
		packet := firewall.Packet{
			In: v.InternetDev(), Src: outsider6[p.Reach()], Dst: v.Prefix.Addr(p.Address), Cluster: []netip.Prefix{v.Prefix.Prefix()},
		}
		if packet.In != "" && packet.Src.IsValid() {
			j.portDropped(p, &v.Snapshot, packet)
		}
	}
}

// hasError reports whether an error about the subject has been found.
func (j *judgement) hasError(subject string) bool {
	return slices.ContainsFunc(j.found, func(f api.CheckFinding) bool { return f.Subject == subject && f.Severity == api.SeverityError })
}

// LacksIPv6 describes a running container without an IPv6 address.
func LacksIPv6(c NoIPv6) cause.Finding {
	return cause.Finding{
		Code: cause.IPv6Container, Subject: c.Who, Message: fmt.Sprintf("container %s has no IPv6 address: %s", cmp.Or(c.Name, c.Who), c.Reason),
		Mend: cmp.Or(c.Fix, cause.FixEndpoint(c.Who)), Severity: cause.Warning,
	}
}

// peers6 reports the nodes that are reachable by IPv4 but not by IPv6.
func (j *judgement) peers6() {
	f := j.f
	for _, p := range f.IPv6.Peers {
		i := slices.IndexFunc(f.Peers, func(q Peer) bool { return q.Name == p.Name })
		if p.Problem.Code == "" || i < 0 {
			continue
		}
		failsByIPv4 := f.Peers[i].Silent != "" || j.hasError(p.Name) || f.Peers[i].Monitor.RelayDown
		if failsByIPv4 {
			continue
		}
		from := f.Peers[i].Address.Addr()
		arrivesByIPv4 := from.Is4() && f.Address.Addr().Is4() && len(f.Uplinks) > 0
		if p.ClosedPort != 0 && arrivesByIPv4 {
			handshake := f.toAgent(f.callFrom(from), "udp", p.ClosedPort)
			if d, dropped := f.dropsInput(handshake); dropped {
				p.Problem.Message = fmt.Sprintf("no IPv6 path to node %s: IPv6 needs the WireGuard tunnel, and %s drops its port %d/udp: %s", p.Name, d.Where, p.ClosedPort, d.Rule)
				p.Problem = p.Problem.WithFix(d.Fix)
			}
		}
		j.warnFix(p.Problem.Code, p.Name, p.Problem.Message, p.Problem.Fix())
	}
}

func (j *judgement) ipv4Only(p IPv4Only) {
	fix := fmt.Sprintf("make it listen on [::]:%d", p.Port)
	if p.ServesIPv4() && p.Reach() == publish.Anyone { // Publishing a private port on 0.0.0.0 would open it to everyone.
		fix = fmt.Sprintf("publish the port for IPv4 only, with the label stellar.io/publish=0.0.0.0:%d:%d/%s", p.HostPort+p.Port-p.Container, p.Port, p.ProtocolName())
	}
	j.warn(cause.IPv4Only, p.Who, fmt.Sprintf("%s in container %s listens on IPv4 only at port %d, so IPv6 clients of the published port %s are refused",
		cmp.Or(p.Program, "a program"), p.container(), p.Port, p.Range), fix)
}
