package netsetup

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync/atomic"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/internal/linux/noderules"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup/ports"
)

// publishing keeps the published ports, and refuses those that other programs have.
type publishing struct {
	*env
	table      *table
	v6         *ipv6State
	filters    *filters
	forwarding *forwarding
	bridge     *bridge

	current   atomic.Pointer[ports.Publisher] // nil until the first call of publisher
	moved     chan struct{}                   // Run is to call forgetMoved
	nat, nat6 natCache
}

// Publish makes what the owner publishes at its address exactly these ports; none: nothing.
// It costs nothing when nothing changes. A port that somebody else has is a
// *publish.TakenError, and then nothing of the owner's is published anew. Who has no endpoint yet
// is not known here: the caller keeps two such owners from one port.
//
// Datagrams of clients that sent to a port before follow it a moment later, by Run.
//
// Errors: ErrLocalPort, or the kernel's.
func (n *Network) Publish(ctx context.Context, o ipam.Owner, addr netip.Addr, list []publish.Port) error {
	if err := n.prepare(ctx); err != nil {
		return err
	}
	if len(list) > 0 {
		n.links.takeOverPorts(addr, list)
	} else if withdrawn := n.ports.publisher().Ports(addr); len(withdrawn) > 0 {
		defer n.table.markStale(addr, &staleAddr{owner: o, ports: withdrawn}) // New connections arrive until the rules have changed.
	}
	if err := n.fast.refresh(addr, list); err != nil {
		return err
	}
	if err := n.ports.publish(ctx, o, addr, list); err != nil || len(list) == 0 {
		return err
	}
	if ep, ok := n.table.get(o); ok {
		return n.links.expose(ep)
	}
	return nil // Attach does it
}

func (pub *publishing) publish(ctx context.Context, o ipam.Owner, addr netip.Addr, list []publish.Port) error {
	if err := pub.takenByForward(addr, list); err != nil {
		return err
	}
	if err := pub.takenByRule(ctx, o, addr, list); err != nil {
		return err
	}
	return pub.nameHolder(func() error { return pub.publisher().Publish(addr, list) })
}

// PortsFree returns a *publish.TakenError if a container, a program or another program's NAT rule has one of the
// host's ports. It does not consider forwarded ports, and changes nothing.
func (n *Network) PortsFree(ctx context.Context, list []publish.Port) error {
	if err := n.ports.takenByRule(ctx, ipam.Owner{}, netip.Addr{}, list); err != nil {
		return err
	}
	return n.ports.nameHolder(func() error { return n.ports.publisher().Free(list) })
}

// takenByForward returns a *publish.TakenError if a port that addr does not publish yet is a forwarded one.
func (pub *publishing) takenByForward(addr netip.Addr, list []publish.Port) error {
	for _, l := range loadOrZero(&pub.forwarding.ports.wanted).Listeners {
		for _, p := range list {
			forwarded := l.Ports.Port.At(p.HostPort)
			if p.HostPort >= l.Ports.HostPort && int(p.HostPort-l.Ports.HostPort) < l.Ports.Count && p.ServesIPv4() && p.Overlaps(forwarded) &&
				!slices.ContainsFunc(pub.publisher().Ports(addr), p.Overlaps) {
				return &publish.TakenError{Port: p, Forwarded: true}
			}
		}
	}
	return nil
}

// nameHolder calls try, and turns its *ports.HeldError into a *publish.TakenError.
func (pub *publishing) nameHolder(try func() error) error {
	for {
		err := try()
		held, ok := errors.AsType[*ports.HeldError](err)
		if !ok {
			return err
		}
		taken := &publish.TakenError{Port: held.Port, Program: held.Program, Rule: held.Rule}
		if !held.By.IsValid() {
			return taken
		}
		if holder, ok := pub.table.byAddress(held.By); ok {
			taken.Owner = holder.Owner
			return taken
		}
		// An earlier process published the port for a container that has ended since.
		if err := pub.publisher().Publish(held.By, nil); err != nil {
			return err
		}
	}
}

// IPv6Ports returns those of the ports published at an endpoint's IPv4 address that are open to
// IPv6 clients now.
func (n *Network) IPv6Ports(addr netip.Addr) []publish.Port {
	if p := n.ports.current.Load(); p != nil {
		return p.IPv6Ports(addr)
	}
	return nil
}

// withdraw removes the ports of containers that ended while no agent ran. links are all of the host's.
func (pub *publishing) withdraw(links []nlx.Link) error {
	there := map[netip.Addr]bool{}
	for _, l := range links {
		if ep, ok := endpointOf(l); ok {
			there[ep.Addr] = true
		}
	}
	var errs []error
	for _, a := range pub.publisher().Publishers() {
		if !there[a] {
			errs = append(errs, pub.publisher().Publish(a, nil))
		}
	}
	return errors.Join(errs...)
}

// publisher makes the Publisher at its first use: by then the bridge is known.
func (pub *publishing) publisher() *ports.Publisher {
	if p := pub.current.Load(); p != nil {
		return p
	}
	c := ports.Config{
		Keeper: pub.filters.keeper, Gateway: pub.cfg.Gateway, Group: noderules.EncodedLinkGroup(), InHost: pub.inHost, FD: int(pub.hostNS()),
		IsContainer: func(a netip.Addr) bool { return pub.filters.networks.Load().isLocal(unmapped(pub.v6.rulesPrefix(), a)) },
		IPv6Rules:   pub.takenByIPv6Rules,
		Repaired:    func() { pub.repaired("filter", "tables "+ports.TableName) },
		Moved:       func() { chans.Notify(pub.moved) },
	}
	if pub.cfg.DNS {
		c.DNS = pub.cfg.Gateway
	}
	if !pub.cfg.routed() {
		c.BridgeMAC, c.BridgeSubnet = pub.bridge.hardware(), pub.cfg.Subnet
	}
	pub.current.CompareAndSwap(nil, ports.New(c))
	return pub.current.Load()
}

// forgetMoved has datagrams go where their ports lead now.
func (pub *publishing) forgetMoved(context.Context) error {
	if p := pub.current.Load(); p != nil {
		return p.Forget()
	}
	return nil
}
