package trace

import (
	"context"

	"stellar.io/stellar/internal/linux/nlx"
)

// guest looks into the container's namespace.
func (k *collector) guest(ctx context.Context) (*Guest, error) {
	there, err := enter(k.p.NS, k.f)
	if err != nil {
		return nil, err
	}
	defer there.conn.Close()
	g := &Guest{PID: k.p.PID}
	if g.Link, err = there.link(k.p.Ifname); err != nil {
		return nil, err
	}
	if k.f.Host.MAC == "" {
		k.f.Host.MAC = g.Link.MAC
	}
	q := nlx.Query{Dst: k.f.Remote.Address}
	if k.f.Bound && g.Has(k.f.Local.Address) {
		q.Src = k.f.Local.Address
	}
	if g.Route, err = there.lookup(q); err != nil {
		return nil, err
	}
	if !g.Route.bad() && g.Link.Exists {
		g.HopAddr = g.Route.Via
		if !g.Route.Routed {
			g.HopAddr = k.f.Remote.Address
		}
		if g.HopAddr.IsValid() {
			g.Hop = there.neigh(g.Link.Name, g.HopAddr)
		}
	}
	if !IsExternal(k.f.Local) { // An external service's rules are Stellar's own, and have a hop of their own.
		g.Filters = filters(ctx, k.p.NS, k.f.IPv6)
	}
	g.TC = trafficControl(ctx, k.p.NS, k.f.IPv6)[g.Link.Name]
	return g, nil
}
