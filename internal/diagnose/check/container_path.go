package check

import (
	"net/netip"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/diagnose/host"
	"stellar.io/stellar/internal/diagnose/trace"
	"stellar.io/stellar/netsetup"
)

// ContainerInterface is one interface of a running container, as the agent has configured it.
type ContainerInterface struct {
	Who, Network         string
	Ifname, HostIfname   string
	Address, IPv6Address netip.Addr
	PID                  int
	NetNS                uint64 // the inode of its network namespace
	// Out is true if the agent has given the container a default route through this interface.
	Out bool
	// SkipDefault is true if the container needs no default route, or should have it on another interface.
	SkipDefault bool
	Siblings    []string // its interfaces in Stellar's other networks
	Targets     []Target // empty without Siblings
	// DockerResolver is true if 127.0.0.11 should answer.
	DockerResolver bool
	// Connected is zero unless the interface belongs to a connected Docker network.
	Connected ConnectedContainer

	// Collect sets the remaining fields.
	IPv4, IPv6    *host.Snapshot
	LacksResolver bool
}

// Target is an address to which a container in several networks needs a route.
type Target struct {
	What string // names the target in messages
	Addr netip.Addr
	By   []string // the container's interfaces that lead there
}

// containerFindings evaluates the hops between each container and the host. The snapshots must still be open.
func (f *Facts) containerFindings() (found []api.CheckFinding) {
	interfaces := map[string]ContainerInterface{}
	for _, in := range f.Interfaces {
		interfaces[in.HostIfname] = in
	}
	for _, e := range slices.Concat(f.Endpoints, f.Beside) {
		if _, exists := f.Link(e.HostIfname); exists { // Otherwise, the container has just started.
			found = append(found, f.findingsOf(e, interfaces[e.HostIfname])...)
		}
	}
	return found
}

// findingsOf returns the findings about one endpoint. It stops at an error, because more may be consequences.
// Without an agent, in is zero.
func (f *Facts) findingsOf(e netsetup.Endpoint, in ContainerInterface) (found []api.CheckFinding) {
	own := f.pathFrom(e, in)
	paths := append([]trace.Facts{own}, in.otherPaths(own)...)
	if f.usesIPv6(e, in) {
		ipv6 := own
		ipv6.UseIPv6(f.IPv6.Prefix, netsetup.IPv6Gateway)
		ipv6.Host, ipv6.Container = &f.IPv6.Snapshot, in.IPv6
		paths = append(paths, ipv6)
	}
	for _, path := range paths {
		if found = append(found, trace.ContainerFindings(&path)...); slices.ContainsFunc(found, isError) {
			return found
		}
	}
	if in.LacksResolver {
		message := in.Who + " has no DNS server at 127.0.0.11: its nftables table `ip stellar` is missing"
		fix := cause.Fix{Text: cause.FixEndpoint(in.Who)}
		found = append(found, newFinding(cause.Warning, cause.ContainerDNS, in.Who, message, fix))
	}
	return append(found, f.connectedFindings(in, own.Remote.Address)...)
}

func isError(f api.CheckFinding) bool { return f.Severity == api.SeverityError }

// pathFrom returns the path from an endpoint to an address of its network that lies behind its gateway.
func (f *Facts) pathFrom(e netsetup.Endpoint, in ContainerInterface) trace.Facts {
	path := f.senderAt(e.Addr, e.HostIfname).Facts
	path.Local.Namespace, path.Local.Container = e.Owner.Namespace, e.Owner.ID
	path.Remote = api.TraceEnd{Kind: api.TraceContainer, Address: neighbourOf(e.Addr)}
	path.Routed, path.Gateway = f.Routed || e.Apart, f.Gateway
	path.Ifname, path.MAC, path.PID = e.Ifname, f.MACs[e.Addr], in.PID
	path.Container, path.Secondary, path.Endpoint.Siblings = in.IPv4, !in.Out, in.Siblings
	if in.Network != "" {
		path.RemoteName = "network " + in.Network
	}
	if path.Routed {
		path.Gateway = netsetup.RoutedGateway
	}
	if f.Subnet.Contains(e.Addr) && f.Subnet.Bits() > f.Network.Bits() {
		path.Remote.Address = addressBeside(f.Subnet)
	}
	return path
}

// otherPaths returns variants of a container's own path: to its other networks, for its replies, and to the outside.
func (in ContainerInterface) otherPaths(own trace.Facts) (paths []trace.Facts) {
	if in.IPv4 == nil {
		return nil
	}
	for _, t := range in.Targets {
		path := own
		path.Remote.Address, path.RemoteName = t.Addr, t.What
		path.Endpoint.Siblings = slices.DeleteFunc(slices.Clone(in.Siblings), func(dev string) bool {
			return slices.Contains(t.By, dev)
		})
		paths = append(paths, path)
	}
	outside := own
	outside.RemoteName = ""
	outside.Remote = api.TraceEnd{Kind: api.TraceOutside, Address: outsider[publish.Anyone]}
	reply := outside
	reply.Bound = true
	// The default route can hide that the source rule is missing, but the route to another network cannot.
	for _, dev := range in.Siblings {
		if addrs := in.IPv4.AddrsOf(dev); len(addrs) > 0 && !in.IPv4.HasSourceRule(in.Address) {
			reply.Remote.Address = neighbourOf(addrs[0].Addr())
		}
	}
	if len(in.Siblings) > 0 || !in.Out && len(in.IPv4.Defaults()) > 0 {
		paths = append(paths, reply)
	}
	if !in.SkipDefault {
		paths = append(paths, outside)
	}
	return paths
}

// usesIPv6 reports whether an endpoint has an IPv6 address, according to the agent or to the host's kernel.
func (f *Facts) usesIPv6(e netsetup.Endpoint, in ContainerInterface) bool {
	if _, exists := f.IPv6.Link(e.HostIfname); !exists {
		return false
	}
	addr := f.IPv6.Prefix.Addr(e.Addr)
	hasEntry := f.IPv6.Neighbour(e.HostIfname, addr).Exists || f.IPv6.Neighbour(f.Bridge, addr).Exists
	return addr == in.IPv6Address || hasEntry || f.IPv6.RouteTo(addr).Dst.IsSingleIP()
}

// neighbourOf returns an adjacent address that is neither the first nor the last of a's subnet.
func neighbourOf(a netip.Addr) netip.Addr {
	if a.As4()[3]%2 == 0 {
		return a.Prev()
	}
	return a.Next()
}

// addressBeside returns the first address of the subnet that differs from subnet only in its last bit.
func addressBeside(subnet netip.Prefix) netip.Addr {
	a, last := subnet.Masked().Addr().As4(), subnet.Bits()-1
	a[last/8] ^= 0x80 >> (last % 8)
	return netip.AddrFrom4(a).Next()
}

// gateway reports a fault of the interface through which the containers reach the host.
func (j *judgement) gateway() {
	f := &j.f
	switch addr := netsetup.RoutedGateway; {
	case !f.Subnet.IsValid():
	case !f.Routed:
		j.recordAll(trace.BridgeFindings(&trace.Facts{
			BridgeName: f.Bridge, Gateway: f.Gateway, AgentDown: f.AgentDown != "", Host: &f.Snapshot,
		}))
	case f.LinkWith(addr) == "":
		message := "the host lacks the gateway address " + addr.String() + ", so it has no routes to its containers"
		j.error(cause.GatewayMissing, addr.String(), message, cause.FixRestart())
	}
}
