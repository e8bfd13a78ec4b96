package diagnose

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/diagnose/trace"
	"stellar.io/stellar/internal/engine/docker/dockerstate"
)

// onDockerBridges corrects the facts for the ends on this node that use Docker's interface. The host's routes and
// filters see such a container under Docker's address, on Docker's bridge.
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
	if f.RemoteBridge = cmp.Or(remote, f.RemoteBridge); f.Local.Kind != api.TraceContainer {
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
