package netsetup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
)

// nodeLinks manages the bridge, the gateway and the MTU, which all endpoints on the node share.
type nodeLinks struct {
	*env
	ports   *publishing
	bridge  *bridge
	gateway *gateway
	mtu     atomic.Int64 // the MTU for new endpoints
}

// sync creates or repairs the bridge and the gateway, and reports each repair. The bridge is needed only if the default
// network uses bridge mode. The gateway is needed only for routed endpoints.
func (nd *nodeLinks) sync(ctx context.Context) error {
	return nd.shared(ctx, func(c *nlx.Conn) error {
		if err := nd.updateMTU(c); err != nil {
			return err
		}
		routed := nd.gateway.needed()
		if !nd.cfg.routed() {
			err := nd.bridge.sync(c, nd.currentMTU(), routed)
			if err == nil && len(nd.ports.publisher().Publishers()) > 0 {
				err = nd.bridge.openLoopback(c)
			}
			if err != nil && !errors.Is(err, ErrLocalPort) {
				return fmt.Errorf("bridge %s: %w", nd.cfg.Bridge, err)
			}
		}
		if routed {
			return nd.gateway.sync(c)
		}
		if nd.gateway.known.Swap(false) { // the last named network is gone
			return removeRouted(c)
		}
		return nil
	})
}

// ready reports whether the bridge and the gateway are set up, as far as this node needs them. It uses the result of
// the last sync, and makes no system call.
func (nd *nodeLinks) ready() bool {
	bridgeReady := nd.cfg.routed() || nd.bridge.ifindex() != 0
	return bridgeReady && (nd.gateway.known.Load() || !nd.gateway.needed())
}

// version returns a number that changes when the bridge or the gateway is recreated. All host-side interfaces then need a repair.
func (nd *nodeLinks) version() int64 {
	return nd.bridge.index.Load() + (nd.gateway.turns.Load()+nd.bridge.repairs.Load())<<32
}

// removeOtherMode cleans up after a change of network mode. In routed mode, it removes the bridge. In bridge mode, it
// removes the gateway for routed endpoints, unless that gateway is still needed.
func (nd *nodeLinks) removeOtherMode(c *nlx.Conn, links []nlx.Link) error {
	if !nd.cfg.routed() {
		if nd.gateway.needed() {
			return nil
		}
		return removeRouted(c)
	}
	for _, l := range links {
		if l.Kind != "bridge" || l.Alias != bridgeAlias || l.Group != linkGroup {
			continue
		}
		if err := deleteLink(c, l.Index); err != nil {
			return fmt.Errorf("remove bridge %s: %w", l.Name, err)
		}
		nd.log.Info("bridge removed, the mode is now routed", "interface", l.Name)
	}
	return nil
}

// updateMTU chooses the MTU of the bridge and of new endpoints. It keeps the previous MTU while there is no default
// route, so that a flapping uplink changes nothing.
func (nd *nodeLinks) updateMTU(c *nlx.Conn) error {
	mtu := nd.cfg.MTU
	if mtu == 0 {
		uplinks, err := defaultRouteLinks(c)
		if err != nil {
			return err
		}
		mtu = cmp.Or(nd.currentMTU(), nd.cfg.LastMTU, defaultMTU)
		if len(uplinks) > 0 {
			if l, err := c.LinkByIndex(uplinks[0]); err == nil {
				mtu = l.MTU
				if nd.cfg.OnMTU != nil {
					nd.cfg.OnMTU(mtu)
				}
			}
		}
	}
	nd.mtu.Store(int64(mtu))
	return nil
}

// defaultRouteLinks returns the interfaces of the default routes, the preferred first.
func defaultRouteLinks(c *nlx.Conn) ([]int, error) {
	routes, err := c.RouteTable(unix.RT_TABLE_MAIN)
	if err != nil {
		return nil, err
	}
	routes = slices.DeleteFunc(routes, func(r netlink.Route) bool { return nlx.Prefix(r.Dst).Bits() != 0 || r.Type != unix.RTN_UNICAST })
	slices.SortStableFunc(routes, func(a, b netlink.Route) int { return cmp.Compare(uint32(a.Priority), uint32(b.Priority)) })
	var links []int
	add := func(index int) {
		if index != 0 && !slices.Contains(links, index) {
			links = append(links, index)
		}
	}
	for _, r := range routes {
		add(r.LinkIndex)
		for _, hop := range r.MultiPath {
			add(hop.LinkIndex)
		}
	}
	return links, nil
}

func (nd *nodeLinks) currentMTU() int { return int(nd.mtu.Load()) }

// reset clears the cached state of the bridge and the gateway after their deletion. It must not run concurrently with
// any other operation.
func (nd *nodeLinks) reset() {
	*nd.bridge = bridge{env: nd.env, table: nd.bridge.table, v6: nd.bridge.v6}
	*nd.gateway = gateway{env: nd.env, table: nd.gateway.table, filters: nd.gateway.filters, docker: nd.gateway.docker}
}
