package netsetup

import (
	"context"
	"errors"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/base/publish"
	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup/ports"
)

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
	if err := n.takenByRule(ctx, o, addr, list); err != nil {
		return err
	}
	err := n.publisher().Publish(addr, list)
	var held *ports.HeldError
	if errors.As(err, &held) {
		taken := &publish.TakenError{Port: held.Port, Program: held.Program, Rule: held.Rule}
		if !held.By.IsValid() {
			return taken
		}
		if holder, ok := n.table.holder(held.By); ok {
			taken.Owner = holder.Owner
			return taken
		}
		// Whom an earlier process has published, and who ended while nobody looked.
		if err := n.publisher().Publish(held.By, nil); err != nil {
			return err
		}
		return n.Publish(ctx, o, addr, list)
	}
	if err != nil || len(list) == 0 {
		return err
	}
	if p, ok := n.table.get(o); ok {
		return n.expose(p)
	}
	return nil // Attach does it
}

// publishIPv6 says whether the endpoint with an IPv4 address has its IPv6 address, and so opens or
// closes its ports for IPv6 clients.
func (n *Network) publishIPv6(addr netip.Addr, has bool) error {
	return n.publisher().SetIPv6(addr, has)
}

// IPv6Ports returns those of the ports published at an endpoint's IPv4 address that are open to
// IPv6 clients now.
func (n *Network) IPv6Ports(addr netip.Addr) []publish.Port {
	if p := n.ports.Load(); p != nil {
		return p.IPv6Ports(addr)
	}
	return nil
}

// withdraw takes the ports of containers back that have ended while nobody looked, links being
// all of the host's.
func (n *Network) withdraw(links []nlx.Link) error {
	there := map[netip.Addr]bool{}
	for _, l := range links {
		if p, ok := portOf(l); ok {
			there[p.Addr] = true
		}
	}
	var errs []error
	for _, a := range n.publisher().Publishers() {
		if !there[a] {
			errs = append(errs, n.publisher().Publish(a, nil))
		}
	}
	return errors.Join(errs...)
}

// publisher makes the Publisher at its first use: by then the bridge is known.
func (n *Network) publisher() *ports.Publisher {
	if p := n.ports.Load(); p != nil {
		return p
	}
	c := ports.Config{
		Keeper: n.rules, Gateway: n.cfg.Gateway, Group: group(linkGroup), InHost: n.inHost, FD: int(n.hostNS()),
		IsContainer: func(a netip.Addr) bool { return n.networks.Load().isLocal(unmapped(n.rulesPrefix(), a)) },
		IPv6Rules:   n.takenByIPv6Rules,
		Repaired:    func() { n.repaired("filter", "tables "+ports.TableName) },
		Moved: func() {
			select {
			case n.moved <- struct{}{}:
			default:
			}
		},
	}
	if n.cfg.DNS {
		c.DNS = n.cfg.Gateway
	}
	if !n.cfg.routed() {
		c.BridgeMAC, c.BridgeSubnet = n.bridge.hardware(), n.cfg.Subnet
	}
	n.ports.CompareAndSwap(nil, ports.New(c))
	return n.ports.Load()
}

// forgetMoved has datagrams go where their ports lead now.
func (n *Network) forgetMoved(context.Context) error {
	if p := n.ports.Load(); p != nil {
		return p.Forget()
	}
	return nil
}

// expose opens the way from the host's 127.0.0.1 to a container that publishes ports. It is
// an error only if they are for nobody else.
func (n *Network) expose(p port) error {
	list := n.publisher().Ports(p.Addr)
	if len(list) == 0 {
		return nil
	}
	c, err := n.conn()
	if err != nil {
		return err
	}
	defer n.release(c)
	err = n.datapath(p.Routed).expose(c, p)
	if errors.Is(err, ErrLocalPort) && !slices.ContainsFunc(list, func(p publish.Port) bool { return p.Reach() == publish.Host }) {
		n.log.Warn("published ports are not reachable at 127.0.0.1", "interface", p.HostIfname, "err", err)
		return nil
	}
	return err
}
