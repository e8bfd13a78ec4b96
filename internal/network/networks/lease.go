package networks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/engine/docker/dockerstate"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore/holder"
)

// The methods in this file pass a call on to the allocator that it concerns. They are safe for
// concurrent use once Start has succeeded.

// Default returns the default network's allocator, whose journal also numbers the node's requests.
func (m *Manager) Default() *holder.Holder { return m.allocators()[0].Holder }

// byOwner returns the allocator that has the owner's lease, the default network's if none has.
func (m *Manager) byOwner(o ipam.Owner) *allocator {
	list := m.allocators()
	for _, a := range list {
		if _, ok := a.Lookup(o); ok {
			return a
		}
	}
	return list[0]
}

// byAddr returns the allocator whose subnet has addr, the default network's if none has.
func (m *Manager) byAddr(addr netip.Addr) *allocator {
	list := m.allocators()
	for _, a := range list[1:] {
		if a.network.Subnet.Prefix.Contains(addr) {
			return a
		}
	}
	return list[0]
}

// byNetwork returns the allocator that binds new addresses in a network; nil if there is none.
// The empty name is the default network.
func (m *Manager) byNetwork(name string) *allocator {
	for _, a := range m.allocators() {
		if (name == "" || name == a.network.Name) && !a.retired.Load() {
			return a
		}
	}
	return nil
}

// Bind gives the owner an address of r.Network. It returns ipam.ErrNoAvailableSubnets if this
// node has no subnet there, and the cause if it cannot program the network.
func (m *Manager) Bind(ctx context.Context, r holder.BindRequest) (holder.Lease, error) {
	a, n, err := m.usable(r.Network)
	switch {
	case err != nil:
		return holder.Lease{}, err
	case n.Project.Fixed:
		return bindFixed(ctx, a, n, r)
	case m.sharesWithDocker(n):
		return bindBesideDocker(ctx, a, n, r)
	}
	return a.Bind(ctx, r)
}

// Borrow is holder.Holder.Borrow in a network, with the errors of Bind. A full subnet lends its last address, if that is usable.
func (m *Manager) Borrow(network string, revoke func()) (addr netip.Addr, giveBack func(), err error) {
	a, n, err := m.usable(network)
	if err != nil {
		return netip.Addr{}, nil, err
	}
	part := a.network.Subnet.Prefix
	if m.sharesWithDocker(n) {
		part, _ = dockerstate.Halves(part)
	}
	addr, giveBack, err = a.BorrowIn(part, n.Project.Gateway, revoke)
	if errors.Is(err, ipam.ErrNoAvailableIP) && !m.sharesWithDocker(n) && !n.hasBroadcast() {
		return a.BorrowBroadcast()
	}
	return addr, giveBack, err
}

// hasBroadcast reports whether containers take the last address of this node's subnet for a broadcast address. Routed
// ones have the prefix length of the whole network.
func (n Network) hasBroadcast() bool {
	subnet := n.Subnet.Prefix
	i := slices.IndexFunc(n.Prefixes(), subnet.Overlaps)
	if n.Mode() != ipam.ModeRouted || i < 0 {
		return true
	}
	last := n.Prefixes()[i]
	for last.Bits() < subnet.Bits() {
		_, last = dockerstate.Halves(last)
	}
	return last == subnet
}

// usable returns a network and its allocator, or why it gives no new address.
func (m *Manager) usable(network string) (*allocator, Network, error) {
	m.mu.Lock()
	err := m.failed[network]
	m.mu.Unlock()
	a, n := m.byNetwork(network), m.plan.Load().network(network)
	switch {
	case err != nil:
		return nil, n, networkFailure(network, err)
	case a != nil && m.departing(a.network) != nil:
		return nil, n, fmt.Errorf("network %s: %w", a.network.Name, errDeparting)
	case a != nil:
		return a, n, nil
	case n.Project.Name != "":
		return nil, n, fmt.Errorf("network %s belongs to compose project %s, which this node has not joined (see `stellar compose up --join`): %w",
			n.Name, n.Project.Name, ipam.ErrNoAvailableSubnets)
	}
	return nil, n, fmt.Errorf("this node has no subnet of network %s: %w", network, ipam.ErrNoAvailableSubnets)
}

// bindFixed binds an address in a subnet that a project has named. Such a project has fixed
// addresses, mostly low ones, and their containers may start last. So without an ip_range the
// others get the upper half first.
func bindFixed(ctx context.Context, a *allocator, n Network, r holder.BindRequest) (holder.Lease, error) {
	if r.Want.IsValid() && r.Want == n.Project.Gateway {
		return holder.Lease{}, fmt.Errorf("%s is the gateway of network %s: %w", r.Want, n.Name, ipam.ErrAddressReserved)
	}
	r.Except = cmp.Or(n.Project.Gateway, n.Prefix.Addr().Next())
	_, upper := dockerstate.Halves(n.Prefix)
	r.Range = cmp.Or(n.Project.IPRange, upper)
	if n.Project.IPRange.IsValid() && !r.Range.Contains(r.Prefer) {
		r.Prefer = netip.Addr{}
	}
	l, err := a.Bind(ctx, r)
	if errors.Is(err, ipam.ErrNoAvailableIP) && !n.Project.IPRange.IsValid() {
		r.Range = n.Prefix
		return a.Bind(ctx, r)
	}
	return l, err
}

// bindBesideDocker binds an address in the half of the subnet that Docker does not have.
func bindBesideDocker(ctx context.Context, a *allocator, n Network, r holder.BindRequest) (holder.Lease, error) {
	var ofDocker netip.Prefix
	if r.Range, ofDocker = dockerstate.Halves(n.Subnet.Prefix); ofDocker.Contains(r.Want) {
		return holder.Lease{}, fmt.Errorf("the addresses in %s are Docker's: %w", ofDocker, ipam.ErrAddressReserved)
	}
	if ofDocker.Contains(r.Prefer) {
		r.Prefer = netip.Addr{}
	}
	return a.Bind(ctx, r)
}

// Lookup is holder.Holder.Lookup.
func (m *Manager) Lookup(o ipam.Owner) (holder.Lease, bool) { return m.byOwner(o).Lookup(o) }

// Attached is holder.Holder.Attached.
func (m *Manager) Attached(o ipam.Owner, attached bool) { m.byOwner(o).Attached(o, attached) }

// Release is holder.Holder.Release.
func (m *Manager) Release(ctx context.Context, o ipam.Owner) error {
	return m.byOwner(o).Release(ctx, o)
}

// LookupAddr is holder.Holder.LookupAddr.
func (m *Manager) LookupAddr(a netip.Addr) (holder.Lease, bool) { return m.byAddr(a).LookupAddr(a) }

// Reserve is holder.Holder.Reserve.
func (m *Manager) Reserve(ctx context.Context, a netip.Addr, reason string) error {
	return m.byAddr(a).Reserve(ctx, a, reason)
}

// Unreserve is holder.Holder.Unreserve.
func (m *Manager) Unreserve(ctx context.Context, a netip.Addr) error {
	return m.byAddr(a).Unreserve(ctx, a)
}

// Of returns the network of one of this node's addresses, and the default network for any other.
func (m *Manager) Of(a netip.Addr) Network { return m.byAddr(a).network }

// Gone reports whether an address belongs to a network that was removed, or to a project that this node has left.
func (m *Manager) Gone(a netip.Addr) bool { return m.byAddr(a).gone.Load() }

// Subnets returns the subnets that this node serves, the default network's first.
func (m *Manager) Subnets() (out []ipam.Subnet) {
	for _, a := range m.allocators() {
		out = append(out, a.network.Subnet)
	}
	return out
}

// All returns the leases of all networks.
func (m *Manager) All() []holder.Lease {
	list := m.allocators()
	leases := list[0].All() // not copied: most nodes have one network
	for _, a := range list[1:] {
		leases = append(leases, a.All()...)
	}
	return leases
}

// InUse counts the addresses that keep the node in its mode.
func (m *Manager) InUse() (used, cooling int) {
	for _, a := range m.allocators() {
		c := a.Counts()
		used, cooling = used+c.Bound+c.Attached, cooling+c.Cooling
	}
	return used, cooling
}

// Audit has all allocators compare journal and replica now.
func (m *Manager) Audit() {
	for _, a := range m.allocators() {
		a.Audit()
	}
}
