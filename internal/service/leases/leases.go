// Package leases knows who has which address of the cluster. For this node's subnet its
// journal is the truth; another subnet's holder is asked, and where that does not answer
// the replicated state.
package leases

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
	"stellar.io/stellar/raftstore/holder"
)

// Cluster is the replicated state, and the way to the other nodes.
type Cluster interface {
	membership.Peers
	View(func(*ipam.State))
	NameOf(id ipam.NodeID) string
	Propose(ctx context.Context, c ipam.Command, more ...ipam.Command) error
}

// Agent knows the containers.
type Agent interface {
	Knows(o ipam.Owner) bool
	// Exists asks containerd.
	Exists(ctx context.Context, o ipam.Owner) (bool, error)
	// AddressFreed has those looked at again that found no address.
	AddressFreed()
}

// Kernel knows what interfaces carry.
type Kernel interface {
	List(ctx context.Context) ([]netsetup.Endpoint, error)
}

// Holder hands out the addresses of all subnets of this node.
type Holder interface {
	All() []holder.Lease
	LookupAddr(a netip.Addr) (holder.Lease, bool)
	Reserve(ctx context.Context, a netip.Addr, reason string) error
	Unreserve(ctx context.Context, a netip.Addr) error
	Release(ctx context.Context, o ipam.Owner) error
	Audit()
}

// Parts are what a node has that holds its subnet.
type Parts struct {
	Cluster
	Subnets []ipam.Subnet // this node's, in all networks
	Holder  Holder
	Agent   Agent
	Kernel  Kernel
}

// subnetOf returns the subnet of this node that an address lies in.
func (p *Parts) subnetOf(a netip.Addr) (ipam.Subnet, bool) {
	for _, sub := range p.Subnets {
		if sub.Prefix.Contains(a) {
			return sub, true
		}
	}
	return ipam.Subnet{}, false
}

func (p *Parts) has(a netip.Addr) bool { _, ok := p.subnetOf(a); return ok }

// Backend implements server.Ipam.
type Backend struct {
	ID   ipam.NodeID // this node's
	Name string
	// Parts says what is missing before there are any.
	Parts func() (*Parts, error)
}

var _ server.Ipam = (*Backend)(nil)

// Subnets implements server.Ipam.
func (b *Backend) Subnets(context.Context) ([]api.Subnet, error) {
	p, err := b.Parts()
	if err != nil {
		return nil, err
	}
	var out []api.Subnet
	p.View(func(s *ipam.State) { out = describeSubnets(s) })
	return out, nil
}

func describeSubnets(s *ipam.State) (out []api.Subnet) {
	for sub := range s.Subnets() {
		u := s.Usage(sub.SubnetKey)
		d := api.Subnet{
			Network: sub.Network, Subnet: sub.Prefix, Epoch: sub.Epoch.String(), State: sub.State.String(),
			Used: u.Used, Free: u.Free, Cooling: u.Cooling, Reserved: u.Reserved,
		}
		if m, ok := s.Node(sub.Node); ok {
			d.Node = m.Name
		}
		out = append(out, d)
	}
	return out
}

// Address implements server.Ipam.
func (b *Backend) Address(_ context.Context, a netip.Addr) (api.Address, error) {
	p, err := b.Parts()
	if err != nil {
		return api.Address{}, err
	}
	out := api.Address{Address: a, State: api.AddressFree}
	p.View(func(s *ipam.State) {
		key, inside := s.SubnetOf(a)
		if !inside && !p.has(a) { // the replica of a node that comes back is empty
			n, _ := s.Network(ipam.DefaultNetwork)
			err = fmt.Errorf("%s is not in network %s: %w", a, n.Prefix, ipam.ErrSubnetNotFound)
			return
		}
		if sub, ok := s.Subnet(key); ok && sub.State == ipam.Held {
			out.Subnet = sub.Prefix
			if m, ok := s.Node(sub.Node); ok {
				out.Node = m.Name
			}
		}
		if r, ok := s.ReservedBy(a); ok {
			out.State, out.Reason = api.AddressReserved, r.Reason
		}
		if l, ok := s.Lease(a); ok {
			out.State, out.Static, out.Hostname = l.State.String(), l.Static, l.Hostname
			out.Owner = api.OwnerOf(l.Owner)
		}
	})
	if err == nil && p.has(a) {
		p.holderKnows(a, &out)
	}
	return out, err
}

// holderKnows corrects out by the journal: for the own subnet it, not the
// replica, is the truth.
func (p *Parts) holderKnows(a netip.Addr, out *api.Address) {
	held, ok := p.Holder.LookupAddr(a)
	if !ok {
		if out.State == api.AddressBound || out.State == api.AddressAttached {
			out.State = api.AddressCooling // the replica has not heard of the release yet
		}
		return
	}
	out.State, out.Static, out.Provisional, out.Since = api.AddressBound, held.Static, held.Provisional, held.Since
	if held.Attached {
		out.State = api.AddressAttached
	}
	out.Owner, out.Hostname = api.OwnerOf(held.Owner), held.Hostname
}

// addressTimeout is how long the holder of an address may take to tell about it.
const addressTimeout = 2 * time.Second

// AddressAt asks the holder of an address's subnet about it; where it does not answer,
// the replica.
func (b *Backend) AddressAt(ctx context.Context, a netip.Addr) (api.Address, error) {
	p, err := b.Parts()
	if err != nil {
		return api.Address{}, err
	}
	if c, err := p.toHolder(ctx, netip.PrefixFrom(a, a.BitLen())); err == nil && c != nil && !p.has(a) {
		ctx, cancel := context.WithTimeout(ctx, addressTimeout)
		defer cancel()
		if there, err := c.Address(ctx, a); err == nil {
			return there, nil
		}
	}
	return b.Address(ctx, a)
}

// Reserve implements server.Ipam: single addresses, which the holder of their
// subnet reserves, and whole subnets that nobody holds.
func (b *Backend) Reserve(ctx context.Context, r api.Reservation) error {
	p, err := b.Parts()
	if err != nil {
		return err
	}
	own, err := p.owns(r.Prefix)
	if err != nil {
		return err
	}
	if own {
		return membership.Outcome(p.Holder.Reserve(ctx, r.Prefix.Addr(), r.Reason))
	}
	if c, err := p.toHolder(ctx, r.Prefix); err != nil {
		return err
	} else if c != nil {
		return c.Reserve(ctx, r)
	}
	return p.Propose(ctx, ipam.ReserveAddress{Network: p.networkOf(r.Prefix), Prefix: r.Prefix}.WithReason(r.Reason))
}

// owns reports whether block is an address of this node's subnet. A part of it
// that is larger than one address is refused.
func (p *Parts) owns(block netip.Prefix) (bool, error) {
	sub, inside := p.subnetOf(block.Addr())
	inside = inside && sub.Prefix.Bits() < block.Bits()
	if inside && !block.IsSingleIP() {
		return false, partOfSubnet(block, sub.Prefix, "this node's")
	}
	return inside, nil
}

// Release implements server.Ipam. An address of another node's subnet is for that
// node to release: its journal, not the replica, says who has it.
func (b *Backend) Release(ctx context.Context, r api.Release) (string, error) {
	p, err := b.Parts()
	if err != nil {
		return "", err
	}
	own, err := p.owns(r.Prefix)
	if err != nil {
		return "", err
	}
	if !own {
		return p.releaseElsewhere(ctx, r)
	}
	defer p.Agent.AddressFreed()
	if held, ok := p.Holder.LookupAddr(r.Prefix.Addr()); ok {
		return "lease", p.releaseLease(ctx, held.Owner, r)
	}
	if r.Owner != nil { // a lease is meant: the replica's alone, or none any more
		return "lease", p.releaseForgotten(ctx, r)
	}
	return "reservation", membership.Outcome(p.Holder.Unreserve(ctx, r.Prefix.Addr()))
}

// forgottenWait is how long the release of a lease may take that only the replica has:
// it is proposed by the comparison of the two.
const forgottenWait = 5 * time.Second

// releaseForgotten ends a lease that only the replica has. It is done by the holder's
// own comparison, which this only hastens.
func (p *Parts) releaseForgotten(ctx context.Context, r api.Release) error {
	addr := r.Prefix.Addr()
	ctx, cancel := context.WithTimeout(ctx, forgottenWait)
	defer cancel()
	for {
		var l ipam.Lease
		p.View(func(s *ipam.State) { l, _ = s.Lease(addr) })
		switch {
		case l.State != 0 && l.State != ipam.Cooling && !r.Owner.Equal(*api.OwnerOf(l.Owner)):
			return api.Errorf(api.CodeConflict, "%s has another owner now: %s", addr, l.Owner)
		case l.State == 0, l.State == ipam.Cooling:
			return nil
		}
		p.Holder.Audit()
		if !chans.Sleep(ctx, 50*time.Millisecond) {
			return api.Errorf(api.CodeNoLeader, "%s is not released yet: %w", addr, ctx.Err()).WithHint("the release completes when a leader answers")
		}
	}
}

// releaseElsewhere is Release of what is not an address of this node's subnet: the
// holder of the address decides, or nobody holds it and the state does.
func (p *Parts) releaseElsewhere(ctx context.Context, r api.Release) (string, error) {
	c, err := p.toHolder(ctx, r.Prefix)
	switch {
	case err != nil:
		return "", err
	case c != nil:
		return c.Release(ctx, r)
	case p.quarantined(r.Prefix):
		return "quarantine", p.Propose(ctx, ipam.ReleaseSubnet{Network: p.networkOf(r.Prefix), Prefix: r.Prefix})
	}
	return "reservation", p.Propose(ctx, ipam.UnreserveAddress{Network: p.networkOf(r.Prefix), Prefix: r.Prefix})
}

// quarantined reports whether block is a subnet whose holder was removed by force.
func (p *Parts) quarantined(block netip.Prefix) (yes bool) {
	p.View(func(s *ipam.State) {
		key, _ := s.SubnetOf(block.Addr())
		sub, _ := s.Subnet(key)
		yes = key.Prefix == block && sub.State == ipam.Quarantined
	})
	return yes
}

// networkOf names the network that a block begins in. For one outside of them all it is the
// default network, whose state refuses it.
func (p *Parts) networkOf(block netip.Prefix) (name string) {
	p.View(func(s *ipam.State) {
		n, _ := s.NetworkOf(block.Addr())
		name = cmp.Or(n.Name, ipam.DefaultNetwork)
	})
	return name
}

// releaseLease takes an address from an owner that is no more. What an
// interface carries is not released: its container still speaks with it.
func (p *Parts) releaseLease(ctx context.Context, o ipam.Owner, r api.Release) error {
	addr := r.Prefix.Addr()
	if r.Owner != nil && !r.Owner.Equal(*api.OwnerOf(o)) {
		return api.Errorf(api.CodeConflict, "%s has another owner now: %s", addr, o)
	}
	if there, _ := p.exists(ctx, o); there && o.Kind == ipam.OwnerClient {
		return api.Errorf(api.CodeConflict, "%s belongs to client %s", addr, o.ID).WithHint("stellar client rm " + o.ID)
	}
	endpoints, err := p.Kernel.List(ctx)
	if err != nil {
		return err
	}
	for _, e := range endpoints {
		if e.Addr == addr {
			return api.Errorf(api.CodeConflict, "%s is in use on interface %s of container %s", addr, e.HostIfname, e.Owner).
				WithHint("stop the container first")
		}
	}
	exists, err := p.exists(ctx, o)
	switch {
	case err != nil:
		return api.Errorf(api.CodeConflict, "%s belongs to container %s/%s: %w", addr, o.Namespace, o.ID, err).
			WithHint("`stellar status` says when containerd answers again")
	case exists:
		return api.Errorf(api.CodeConflict, "%s belongs to container %s/%s, which exists", addr, o.Namespace, o.ID).
			WithHint("delete the container; its address is released with it")
	}
	return p.Holder.Release(ctx, o)
}

// toHolder returns a client for the node that holds the subnet around a single
// address, nil when nobody else does: then the state decides. A part of somebody's
// subnet that is larger than one address is refused.
func (p *Parts) toHolder(ctx context.Context, block netip.Prefix) (*client.Client, error) {
	var sub ipam.Subnet
	var holder ipam.Node
	p.View(func(s *ipam.State) {
		key, ok := s.SubnetOf(block.Addr())
		if !ok || block.Bits() <= key.Prefix.Bits() {
			return
		}
		if sub, ok = s.Subnet(key); ok && sub.State == ipam.Held {
			holder, _ = s.Node(sub.Node)
		}
	})
	switch {
	case holder.ID == "" || holder.Removed:
		return nil, nil
	case !block.IsSingleIP():
		return nil, partOfSubnet(block, sub.Prefix, "node "+holder.Name+"'s")
	}
	return p.Relay(ctx, holder.ID, holder.Address)
}

// partOfSubnet refuses what is neither one address nor whole subnets.
func partOfSubnet(block, subnet netip.Prefix, whose string) error {
	return api.Errorf(api.CodeInvalid, "%s is part of %s subnet %s: give single addresses, or whole unallocated subnets", block, whose, subnet)
}
