package ports

import (
	"errors"
	"maps"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/nlx"
)

// noteMoved has Forget look at ports that may have led elsewhere before. p.mu is held.
func (p *Publisher) noteMoved(ports []publish.Port) {
	before := len(p.moved)
	addUDP(p.moved, ports)
	if len(p.moved) > before {
		p.cfg.Moved()
	}
}

// noteRepaired has Forget look at all published ports: the kernel never translates a connection
// whose first datagram arrived while the rules were gone.
func (p *Publisher) noteRepaired() {
	p.repaired.Store(true)
	p.cfg.Moved()
	p.cfg.Repaired()
}

// addUDP adds the host's port numbers of the UDP ports to set.
func addUDP(set map[uint16]bool, ports []publish.Port) {
	for _, port := range ports {
		if port.Protocol == unix.IPPROTO_UDP {
			set[port.HostPort] = true
		}
	}
}

// Forget has the datagrams of all clients go where their ports lead now: the kernel sends those
// of a client that goes on sending where its first one went. It costs nothing when no such port
// has changed, otherwise a look through the kernel's table of connections, tens of milliseconds.
// After an error the next call tries again. It also opens the IPv6 ports that Publish could not.
func (p *Publisher) Forget() error { return errors.Join(p.retryIPv6(), p.forgetMoved()) }

func (p *Publisher) forgetMoved() error {
	p.mu.Lock()
	moved, sweep := p.moved, p.sweep
	if repaired := p.repaired.Swap(false); sweep || repaired && p.table != nil {
		for _, t := range []*table{p.table, p.v6.open} {
			for _, ports := range t.ByOwner() {
				addUDP(moved, ports)
			}
		}
	}
	if len(moved) == 0 && !sweep {
		p.mu.Unlock()
		return nil
	}
	prefix := p.prefix()
	ipv6 := p.movedIPv6 || prefix.IsValid()
	p.moved, p.sweep, p.movedIPv6 = map[uint16]bool{}, false, false
	now := map[uint16][]publish.Entry[netip.Addr]{}
	for port := range moved {
		now[port] = slices.Clone(p.table.At(unix.IPPROTO_UDP, port))
		for _, e := range p.v6.open.At(unix.IPPROTO_UDP, port) {
			if e.Owner = prefix.Addr(e.Owner); prefix.IsValid() {
				now[port] = append(now[port], e)
			}
		}
	}
	p.mu.Unlock()

	err := p.forget(moved, sweep, ipv6, now)
	if err != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		maps.Copy(p.moved, moved)
		p.sweep, p.movedIPv6 = p.sweep || sweep, p.movedIPv6 || ipv6
	}
	return err
}

// forget deletes connections to these ports of the host that go elsewhere than now says; with
// sweep also those to any other port that still lead to a container. Others' stay: a question to
// a DNS server elsewhere is for the same port as 53:53/udp.
func (p *Publisher) forget(ports map[uint16]bool, sweep, ipv6 bool, now map[uint16][]publish.Entry[netip.Addr]) error {
	own := map[netip.Addr]bool{}
	err := p.cfg.InHost(func() error {
		addrs, err := net.InterfaceAddrs()
		for _, a := range addrs {
			if prefix, err := netip.ParsePrefix(a.String()); err == nil {
				own[prefix.Addr()] = true
			}
		}
		return err
	})
	if err != nil {
		return err
	}
	c, err := nlx.Dial(netns.NsHandle(p.cfg.FD), unix.NETLINK_NETFILTER)
	if err != nil {
		return err
	}
	defer c.Close()
	if ipv6 {
		c.IncludeIPv6()
	}
	resolvers := publish.LocalResolvers(p.cfg.DNS)
	stale := func(f nlx.Flow) bool {
		return (own[f.Dst.Addr()] || f.Dst.Addr().IsLoopback()) && f.ReplySrc != destination(now[f.Dst.Port()], f.Src.Addr(), f.Dst, own[f.Src.Addr()], resolvers)
	}
	if !sweep {
		_, err = c.DeleteFlowsTo(unix.IPPROTO_UDP, slices.Collect(maps.Keys(ports)), stale)
		return err
	}
	_, err = c.DeleteFlowsIf(func(f nlx.Flow) bool {
		return f.Protocol == unix.IPPROTO_UDP && stale(f) && (ports[f.Dst.Port()] || p.cfg.IsContainer != nil && p.cfg.IsContainer(f.ReplySrc.Addr()))
	})
	return err
}
