package netsetup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/failpoint"
	"stellar.io/stellar/internal/linux/nlx"
)

func (b *bridged) sync(ctx context.Context) error {
	return b.n.shared(ctx, func(c *nlx.Conn) error {
		s := bridgeSync{b: b, n: b.n, c: c, known: b.ready()}
		if err := s.run(); err != nil {
			return fmt.Errorf("bridge %s: %w", b.n.cfg.Bridge, err)
		}
		return nil
	})
}

// bridgeSync is one pass over the bridge. The order matters: a bridge is only
// found (known) once it has its index in the Network, its own MTU is fixed before
// ports can lower it, and the address needs an interface that is up for its route.
type bridgeSync struct {
	b     *bridged
	n     *Network
	c     *nlx.Conn
	known bool // it was right before: what is wrong now is a repair
	link  nlx.Link
}

func (s *bridgeSync) run() error {
	if err := s.n.uplinkMTU(s.c); err != nil {
		return err
	}
	if err := s.find(); err != nil {
		return err
	}
	if err := s.attributes(); err != nil {
		return err
	}
	if err := failpoint.Err(failpoint.NetBridgeSet); err != nil {
		return err
	}
	if err := s.address(); err != nil {
		return err
	}
	if err := s.route(); err != nil {
		return err
	}
	if err := failpoint.Err(failpoint.NetBridgeReady); err != nil {
		return err
	}
	s.b.index.Store(int64(s.link.Index))
	if len(s.n.publisher().Publishers()) > 0 {
		if err := s.b.openLoopback(s.c); err != nil && !errors.Is(err, ErrLocalPort) {
			return err
		}
	}
	return s.sysctls()
}

func (s *bridgeSync) repaired(what string) {
	if !s.known {
		return
	}
	s.n.log.Info("bridge restored", "interface", s.n.cfg.Bridge, "what", what)
	s.n.cfg.OnRepair("bridge", s.n.cfg.Bridge)
}

// uplinkMTU decides the MTU of a bridge and of new endpoints. While there is no
// default route it stays what it was: an uplink that flaps moves nothing.
func (n *Network) uplinkMTU(c *nlx.Conn) error {
	mtu := n.cfg.MTU
	if mtu == 0 {
		uplinks, err := defaultRouteLinks(c)
		if err != nil {
			return err
		}
		if mtu = n.MTU(); mtu == 0 {
			mtu = defaultMTU
		}
		if len(uplinks) > 0 {
			if l, err := c.LinkByIndex(uplinks[0]); err == nil {
				mtu = l.MTU
			}
		}
	}
	n.mtu.Store(int64(mtu))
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

// find gets the bridge or makes it. Only a bridge with our mark is taken; one
// without an alias but in our group is from a process that died early.
func (s *bridgeSync) find() error {
	name := s.n.cfg.Bridge
	l, err := s.c.LinkByName(name)
	if errors.Is(err, unix.ENODEV) {
		attrs := netlink.NewLinkAttrs()
		attrs.Name, attrs.HardwareAddr, attrs.Group = name, s.b.hardware(), linkGroup
		// No multicast snooping: the bridge has no querier.
		if err := s.c.LinkAdd(&netlink.Bridge{LinkAttrs: attrs, MulticastSnooping: new(false)}); err != nil {
			return fmt.Errorf("create: %w", err)
		}
		if err := failpoint.Err(failpoint.NetBridge); err != nil {
			return err
		}
		s.repaired("deleted")
		if l, err = s.c.LinkByName(name); err != nil {
			return err
		}
	} else if err != nil {
		return err
	}
	if l.Kind != "bridge" || (l.Alias != bridgeAlias && (l.Alias != "" || l.Group != linkGroup)) {
		return ErrForeignBridge
	}
	if l.Alias == bridgeAlias {
		s.b.keep(l.HardwareAddr)
	}
	s.link = l
	return nil
}

// attributes completes a new bridge or repairs an existing one.
func (s *bridgeSync) attributes() error {
	index, mac, mtu := s.link.Index, s.b.hardware(), s.n.MTU()
	var requests []nlx.Request
	repair := func(what string, r nlx.Request) {
		requests = append(requests, r)
		s.repaired(what)
	}
	fresh := s.link.Alias == ""
	if fresh {
		// Without an MTU of its own a bridge takes the least of its ports. The
		// kernel notes an own one only on a change, hence the step aside.
		requests = append(requests, setMTU(s.c, index, max(mtu-1, minMTU)), setMTU(s.c, index, mtu))
		if s.n.ipv6 && mtu >= ipv6MinMTU {
			requests = append(requests, disableLinkLocal(s.c, index))
		}
		// The alias comes last: after a crash before it, all of this is repeated.
		requests = append(requests, setAlias(s.c, index, bridgeAlias))
	} else if s.link.MTU != mtu {
		repair("mtu", setMTU(s.c, index, mtu))
	}
	if s.link.Group != linkGroup {
		repair("group", setGroup(s.c, index))
	}
	if !bytes.Equal(s.link.HardwareAddr, mac) {
		repair("mac", setMAC(s.c, index, mac))
	}
	if !s.link.Up() {
		if !fresh {
			s.repaired("down")
		}
		requests = append(requests, setUp(s.c, index))
	}
	return nlx.Sequence(requests...)
}

// gateway is the bridge's address with the subnet's length.
func (c Config) gateway() netip.Prefix { return netip.PrefixFrom(c.Gateway, c.Subnet.Bits()) }

func (s *bridgeSync) address() error {
	addrs, err := s.c.Addrs()
	if err != nil {
		return err
	}
	for _, a := range addrs {
		if a.Index == s.link.Index && a.Prefix == s.n.cfg.gateway() {
			return nil
		}
	}
	if s.link.Alias != "" {
		s.repaired("address")
	}
	return nlx.Sequence(addAddr(s.c, s.link.Index, s.n.cfg.gateway()))
}

// route restores the connected route: flushing routes takes it, and no address
// event tells.
func (s *bridgeSync) route() error {
	routes, err := s.c.Routes()
	if err != nil {
		return err
	}
	for _, r := range routes {
		if r.Index == s.link.Index && r.Dst == s.n.cfg.Subnet && !r.Via.IsValid() {
			return nil
		}
	}
	if s.link.Alias != "" {
		s.repaired("route")
	}
	return nlx.Sequence(addRoute(s.c, &netlink.Route{
		LinkIndex: s.link.Index, Dst: nlx.IPNet(s.n.cfg.gateway().Masked()), Src: s.n.cfg.Gateway.AsSlice(), Scope: netlink.SCOPE_LINK, Protocol: unix.RTPROT_KERNEL,
	}, unix.EEXIST))
}
