package diagnose

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/diagnose/trace"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/linux/egress"
	"stellar.io/stellar/ipam"
)

// onDockerBridges adjusts the facts if the source or destination is a local container in a managed Docker network. The
// host's routes and firewall see such a container with its Docker address, on Docker's bridge.
func (p *parts) onDockerBridges(f *trace.Facts) {
	bridgeOf := func(end *api.TraceEnd) (bridge string, lease netip.Addr) {
		e, ok := p.endpointAt(end.Address)
		if !ok || end.Kind != api.TraceContainer || !e.DockerAddress.IsValid() {
			return "", lease
		}
		end.Address = e.DockerAddress
		return e.Owner.Interface, e.Address
	}
	own, lease := bridgeOf(&f.Local)
	f.Lease = lease
	remote, _ := bridgeOf(&f.Remote)
	f.RemoteBridge = cmp.Or(remote, f.RemoteBridge)
	if f.Local.Kind != api.TraceContainer {
		own = remote
	}
	if n, ok := p.networkOf(f.Local.Address); ok {
		f.InDocker = slices.Contains(slices.Collect(maps.Values(p.Net.DockerBridges())), n.Name)
	}
	if own == "" {
		return
	}
	_, half := dockerstate.Halves(f.Subnet)
	f.Routed, f.BridgeName, f.Gateway = false, own, half.Addr()
	f.Switched = f.Lease.IsValid() && own == remote
}

// leaveByDocker makes a trace follow the container's Docker interface if the packets leave that way.
//
// A container with a label or in a connected network may have both a Docker interface and a Stellar interface.
// Packets to a host or to the outside take the default route, which leads to Docker's bridge. For such packets,
// leaveByDocker stores Docker's address, bridge and interface in f and place.
func (p *parts) leaveByDocker(f *trace.Facts, place *trace.Place) error {
	leavesNetworks := !f.Answering && f.Remote.Kind != api.TraceContainer
	if !f.Secondary || !leavesNetworks || p.routesThroughStellar(f) || place.NS < 0 {
		return nil
	}
	f.Bound = false
	link, err := egress.ContainerLink(place.NS)
	if err != nil || link.Bridge == "" {
		return err
	}
	f.Lease, f.Local.Address, f.Wall = f.Local.Address, link.Addr, trace.Wall{}
	f.Routed, f.BridgeName, f.Gateway = false, link.Bridge, link.Gateway
	place.Ifname, place.HostIfname, place.MAC = link.Ifname, link.HostIfname, ""
	return nil
}

// guestRefusal evaluates a connection from an address on one of this node's Docker bridges. The result is zero unless
// the destination's network refuses Docker's other containers.
func (p *parts) guestRefusal(src, dst netip.Addr) (trace.Wall, error) {
	bridge, err := p.Net.BlockedGuest(src, dst)
	if bridge == "" {
		return trace.Wall{}, err
	}
	n, _ := p.networkOf(dst)
	var allowed ipam.AllowFrom
	p.View(func(s *ipam.State) { allowed = s.AllowFrom(n.Name) })
	return guestWall(n.Name, allowed, src, bridge), nil
}

// guestWall describes a network's refusal of a source on one of Docker's bridges.
func guestWall(network string, allowed ipam.AllowFrom, src netip.Addr, bridge string) trace.Wall {
	fix := admissionFix(network, strings.Replace(string(allowed), string(ipam.AllowPrivate), src.String(), 1), src)
	fix.Caveat = fix.Caveat.And(cause.Caveat{Effect: "it closes them to other private addresses"})
	return trace.Wall{
		Rule: fmt.Sprintf("%s is on Docker's bridge %s, and network %s admits other Docker networks only if --allow-from names their addresses in place of private; "+
			"published ports are not affected", src, bridge, network),
		Fix: fix,
	}
}
