package networks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore/holder"
)

// The methods in this file dispatch each call to the allocator of the right subnet. They are safe for concurrent use once
// Start has succeeded.

// Default returns the default network's allocator. Its journal also provides the sequence numbers for this node's requests.
func (m *Manager) Default() *holder.Holder { return m.allocators()[0].Holder }

// byOwner returns the allocator that holds the owner's lease. It falls back to the default network's allocator.
func (m *Manager) byOwner(o ipam.Owner) *allocator {
	list := m.allocators()
	for _, a := range list {
		if _, ok := a.Lookup(o); ok {
			return a
		}
	}
	return list[0]
}

// byAddr returns the allocator whose subnet contains addr. It falls back to the default network's allocator.
func (m *Manager) byAddr(addr netip.Addr) *allocator {
	list := m.allocators()
	for _, a := range list[1:] {
		if a.network.Subnet.Prefix.Contains(addr) {
			return a
		}
	}
	return list[0]
}

// byNetwork returns the active allocator for a network, or nil if there is none. An empty name selects the default network.
func (m *Manager) byNetwork(name string) *allocator {
	for _, a := range m.allocators() {
		if (name == "" || name == a.network.Name) && !a.retired.Load() {
			return a
		}
	}
	return nil
}

// Bind assigns an address in r.Network to the owner. If this node could not set up the network, Bind returns the setup
// error. If this node has no subnet in the network, Bind returns ipam.ErrNoAvailableSubnets.
func (m *Manager) Bind(ctx context.Context, r holder.BindRequest) (holder.Lease, error) {
	a, n, err := m.usable(r.Network)
	switch {
	case err != nil:
		return holder.Lease{}, err
	case n.Project.Fixed:
		return bindFixed(ctx, a, n, r)
	case m.sharesWithDocker(n):
		return bindOutsideDockerRange(ctx, a, n, r)
	}
	return a.Bind(ctx, r)
}

// Borrow temporarily takes an address in the given network; see holder.Holder.Borrow. It returns the same errors as
// Bind.
//
// The subnet's last address is never assigned to a container, so Borrow falls back to it when all others are taken.
// This fallback is unavailable if containers use that address for broadcasts, or if the subnet is shared with Docker.
func (m *Manager) Borrow(network string, revoke func()) (addr netip.Addr, giveBack func(), err error) {
	a, n, err := m.usable(network)
	if err != nil {
		return netip.Addr{}, nil, err
	}
	pool := a.network.Subnet.Prefix
	if m.sharesWithDocker(n) {
		pool, _ = dockerstate.Halves(pool)
	}
	addr, giveBack, err = a.BorrowIn(pool, n.Project.Gateway, revoke)
	if errors.Is(err, ipam.ErrNoAvailableIP) && !m.sharesWithDocker(n) && !n.hasBroadcast() {
		return a.BorrowBroadcast()
	}
	return addr, giveBack, err
}

// hasBroadcast reports whether containers treat the last address of this node's subnet as a broadcast address.
//
// In routed mode, containers are configured with the prefix length of the whole network. Their broadcast address is
// therefore in this node's subnet only if that subnet is the last in the network's prefix.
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

// usable returns a network and its allocator. It returns an error if the network cannot assign new addresses.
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
	case project.IsPlaceholder(n.Project.Name):
		return nil, n, fmt.Errorf("this node has not joined network %s (type `stellar docker connect %[1]s`): %w", n.Name, ipam.ErrNoAvailableSubnets)
	case n.Project.Name != "":
		return nil, n, fmt.Errorf("network %s belongs to compose project %s, which this node has not joined (see `stellar compose up --join`): %w",
			n.Name, n.Project.Name, ipam.ErrNoAvailableSubnets)
	}
	return nil, n, fmt.Errorf("this node has no subnet of network %s: %w", network, ipam.ErrNoAvailableSubnets)
}

// bindFixed assigns an address in a subnet that a compose file specifies. Unless ip_range is set, dynamic addresses come
// from the upper half first. That leaves the low addresses free for containers with static addresses, which may start later.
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

// bindOutsideDockerRange assigns an address from the half of the subnet that is not reserved for Docker.
func bindOutsideDockerRange(ctx context.Context, a *allocator, n Network, r holder.BindRequest) (holder.Lease, error) {
	var ofDocker netip.Prefix
	r.Range, ofDocker = dockerstate.Halves(n.Subnet.Prefix)
	if ofDocker.Contains(r.Want) {
		return holder.Lease{}, fmt.Errorf("the addresses in %s are Docker's: %w", ofDocker, ipam.ErrAddressReserved)
	}
	if ofDocker.Contains(r.Prefer) {
		r.Prefer = netip.Addr{}
	}
	return a.Bind(ctx, r)
}

// Lookup returns the owner's lease in any network; see holder.Holder.Lookup.
func (m *Manager) Lookup(o ipam.Owner) (holder.Lease, bool) { return m.byOwner(o).Lookup(o) }

// Reusable reports whether the owner has a lease whose address may be put on an interface again. It may not if this node
// has lost the address's subnet, or if a managed Docker network now allocates from that part of the subnet.
func (m *Manager) Reusable(o ipam.Owner) bool {
	a := m.byOwner(o)
	lease, leased := a.Lookup(o)
	if _, err := a.Status(); !leased || errors.Is(err, holder.ErrFenced) {
		return false
	}
	if !m.sharesWithDocker(m.plan.Load().network(lease.Network)) {
		return true
	}
	_, ofDocker := dockerstate.Halves(a.network.Subnet.Prefix)
	return !ofDocker.Contains(lease.Addr)
}

// Attached records whether the owner's interface is attached; see holder.Holder.Attached.
func (m *Manager) Attached(o ipam.Owner, attached bool) { m.byOwner(o).Attached(o, attached) }

// Release frees the owner's address; see holder.Holder.Release.
func (m *Manager) Release(ctx context.Context, o ipam.Owner) error {
	return m.byOwner(o).Release(ctx, o)
}

// LookupAddr returns the lease for an address in any network; see holder.Holder.LookupAddr.
func (m *Manager) LookupAddr(a netip.Addr) (holder.Lease, bool) { return m.byAddr(a).LookupAddr(a) }

// Reserve excludes an address from allocation; see holder.Holder.Reserve.
func (m *Manager) Reserve(ctx context.Context, a netip.Addr, reason string) error {
	return m.byAddr(a).Reserve(ctx, a, reason)
}

// Unreserve makes a reserved address available again; see holder.Holder.Unreserve.
func (m *Manager) Unreserve(ctx context.Context, a netip.Addr) error {
	return m.byAddr(a).Unreserve(ctx, a)
}

// Of returns the network whose local subnet contains the address. It falls back to the default network.
func (m *Manager) Of(a netip.Addr) Network { return m.byAddr(a).network }

// Gone reports whether an address belongs to a network that was removed, or to a project that this node has left.
func (m *Manager) Gone(a netip.Addr) bool { return m.byAddr(a).gone.Load() }

// Subnets returns this node's subnets, starting with the subnet in the default network.
func (m *Manager) Subnets() (out []ipam.Subnet) {
	for _, a := range m.allocators() {
		out = append(out, a.network.Subnet)
	}
	return out
}

// All returns the leases of all networks.
func (m *Manager) All() []holder.Lease {
	list := m.allocators()
	leases := list[0].All() // Reuse the first slice, because most nodes have only one network.
	for _, a := range list[1:] {
		leases = append(leases, a.All()...)
	}
	return leases
}

// InUse counts this node's occupied addresses in all networks. A used address is assigned to a container. A cooling
// address has been released, but cannot be reused yet. The node can switch between bridge mode and routed mode only
// when both counts are zero.
func (m *Manager) InUse() (used, cooling int) {
	for _, a := range m.allocators() {
		c := a.Counts()
		used, cooling = used+c.Bound+c.Attached, cooling+c.Cooling
	}
	return used, cooling
}

// Audit asks every allocator to compare its journal with the replicated state.
func (m *Manager) Audit() {
	for _, a := range m.allocators() {
		a.Audit()
	}
}
