package diagnose

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/diagnose/trace"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/linux/egress"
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
// leaveByDocker stores Docker's address, bridge and interface in f.
func (p *parts) leaveByDocker(f *trace.Facts) error {
	leavesNetworks := !f.Answering && f.Remote.Kind != api.TraceContainer
	if !f.Secondary || !leavesNetworks || p.routesThroughStellar(f) || f.NS < 0 {
		return nil
	}
	f.Bound = false
	link, err := egress.ContainerLink(f.NS)
	if err != nil || link.Bridge == "" {
		return err
	}
	f.Lease, f.Local.Address, f.Isolation = f.Local.Address, link.Addr, trace.Policy{}
	f.Routed, f.BridgeName, f.Gateway = false, link.Bridge, link.Gateway
	f.Ifname, f.HostIfname, f.MAC = link.Ifname, link.HostIfname, ""
	return nil
}
