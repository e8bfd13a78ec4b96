package diagnose

import (
	"context"
	"net/netip"

	"github.com/vishvananda/netns"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/diagnose/trace"
	"stellar.io/stellar/internal/linux/nsx"
	"stellar.io/stellar/internal/network/dns/control"
	"stellar.io/stellar/routes"
)

// sendProbe sends the echo requests of `trace --probe` from the local end.
func (p *parts) sendProbe(ctx context.Context, f *trace.Facts, place trace.Place) (*api.TraceProbe, error) {
	link := f.Uplink()
	if f.SameNode && f.Routed {
		link, _ = f.Host.Link(f.RemoteIfname)
	} else if f.SameNode {
		link, _ = f.Host.Link(f.BridgeName)
	}
	mtu, from := link.MTU, netip.Addr{}
	if f.Local.Kind == api.TraceContainer {
		if f.Container == nil {
			return nil, api.Errorf(api.CodeConflict, "cannot send probes from %s: %s", f.Local, f.ContainerErr)
		}
		mtu, from = f.ContainerLink().MTU, f.Local.Address
	}
	if f.Exit != nil && f.Exit.MTU > 0 {
		mtu = min(mtu, f.Exit.MTU)
	}
	if p.isClient(f.Remote.Address) {
		mtu = min(mtu, routes.ClientMTU)
	}
	r, err := trace.Probe(ctx, place.NS, from, f.Remote.Address, pathMTU(p.Routes.Wants(), f.Remote.Address, mtu), f.Tunnel.RTT)
	failed := err != nil && r.Received == 0 && ctx.Err() == nil
	if failed && f.Container != nil && !f.Container.HasAddress(f.Ifname, f.Local.Address) {
		return &r, nil // The container has lost its address, which another hop reports.
	}
	return &r, err
}

// queryDNS sends a DNS query from the local container, and records the result in f. The query is normally sent only if
// the user passed --probe. For a container in a Docker network it is always sent, because it never leaves the
// container's network namespace.
func queryDNS(ctx context.Context, f *trace.Facts, place trace.Place, probe bool) {
	wanted := probe || f.UsesDNSRelay()
	f.Queried = wanted && f.AsksDNS() && place.NS >= 0
	if !f.Queried {
		return
	}
	f.Query = nsx.Do(netns.NsHandle(place.NS), func() error {
		if f.UsesDNSRelay() {
			return control.ProbeRelay(ctx)
		}
		_, err := control.ProbeServer(ctx, f.DNS)
		return err
	})
}
