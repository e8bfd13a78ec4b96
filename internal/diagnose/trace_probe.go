package diagnose

import (
	"context"
	"net/netip"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/diagnose/trace"
	"stellar.io/stellar/routes"
)

// sendProbe sends the echo requests of `trace --probe` from the local end.
func (p *parts) sendProbe(ctx context.Context, f *trace.Facts, place trace.Place) (*api.TraceProbe, error) {
	mtu, from := f.Host.Uplink.MTU, netip.Addr{}
	if f.SameNode && f.Routed {
		mtu = f.Host.RemoteEnd.MTU
	} else if f.SameNode {
		mtu = f.Host.Bridge.MTU
	}
	if f.Local.Kind == api.TraceContainer {
		if f.Guest == nil {
			return nil, api.Errorf(api.CodeConflict, "cannot send probes from %s: %s", f.Local, f.GuestErr)
		}
		mtu, from = f.Guest.Link.MTU, f.Local.Address
	}
	if p.isClient(f.Remote.Address) {
		mtu = min(mtu, routes.ClientMTU)
	}
	r, err := trace.Probe(ctx, place.NS, from, f.Remote.Address, pathMTU(p.Routes.Wants(), f.Remote.Address, mtu), f.Tunnel.RTT)
	if err != nil && r.Received == 0 && ctx.Err() == nil && f.Guest != nil && !f.Guest.Has(f.Local.Address) {
		return &r, nil // without its address nothing can be sent under it
	}
	return &r, err
}
