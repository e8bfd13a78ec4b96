package ipam

import (
	"errors"
	"fmt"
	"net/netip"
)

// ClaimSubnet gives a member a subnet of the network and answers Subnet and
// Epoch. A member that holds one already gets that. Subnets are handed out in
// the order of their addresses, never-held ones before any other, then those that
// have been free for longest; reserved and quarantined ones are passed over. From level 3
// on a full network grows. It is refused with ErrNoAvailableSubnets when none is left,
// with ErrReclaiming while nodes claim theirs after a restore, and with
// ErrSubnetNotFound in a project's network in which the node takes no part.
type ClaimSubnet struct {
	Node    NodeID
	Network string
}

func (c ClaimSubnet) apply(t *tx) Result {
	n, err := t.inNetwork(c.Network)
	if err != nil {
		return Result{Err: err}
	}
	node, err := t.member(c.Node)
	if err != nil {
		return Result{Err: err}
	}
	if _, held := t.SubnetIn(c.Network, c.Node); !held && n.Project.Name != "" {
		return Result{Err: fmt.Errorf("%s has not joined network %s, which belongs to %s: %w", node.Name, n.Name, n.Project.describe(), ErrSubnetNotFound)}
	}
	sub, err := t.claim(c.Network, node)
	return Result{Subnet: sub.Prefix, Epoch: sub.Epoch, Err: err}
}

// claim returns the node's subnet in a network. If it has none, claim picks one, grows the network
// if it must, and hands the subnet out. All commands get new subnets this way.
func (t *tx) claim(network string, node Node) (Subnet, error) {
	if sub, held := t.SubnetIn(network, node.ID); held {
		return sub, nil
	}
	n, _ := t.networks.get(network)
	grown, key, err := t.pickSubnet(n, nil)
	if err != nil {
		return Subnet{}, err
	}
	if grown != n {
		t.putPrefixes(grown)
	}
	return t.handOut(key, node), nil
}

// claimForAll gives each member a subnet of an operator's network, as far as it has room.
func (t *tx) claimForAll(n Network) {
	if n.Project.Name != "" {
		return
	}
	for _, m := range t.members() {
		if _, err := t.claim(n.Name, m); err != nil {
			return
		}
	}
}

// pickSubnet returns the subnet that is to be handed out next, and the network with the prefix
// that it needs for that, none of used. It changes nothing. Below growthLevel no network grows: older
// members apply the same entries.
func (t *tx) pickSubnet(n Network, used []netip.Prefix) (Network, SubnetKey, error) {
	key, err := t.nextSubnet(n, nil)
	if !errors.Is(err, ErrNoAvailableSubnets) || n.First() || !t.atLevel(growthLevel) {
		return n, key, err
	}
	p, cause := t.nextPrefix(n, used)
	if cause != nil {
		return n, key, fmt.Errorf("%w; it cannot grow: %w", err, cause)
	}
	return n.with(p), SubnetKey{n.Name, netip.PrefixFrom(p.Addr(), n.SubnetBits)}, nil
}

// CheckGrowth returns why a network cannot take another prefix by itself; nil if it can.
func (s *State) CheckGrowth(n Network) error {
	_, err := s.nextPrefix(n, nil)
	return err
}

// SubnetAvailable reports whether ClaimSubnet would find a subnet in the present prefixes of a network.
func (s *State) SubnetAvailable(network string) bool {
	n, ok := s.networks.get(network)
	if !ok {
		return false
	}
	_, err := (&tx{State: s}).nextSubnet(n, nil)
	return err == nil
}

// handOut makes the node the holder of a subnet at its next epoch.
func (t *tx) handOut(key SubnetKey, node Node) Subnet {
	old, there := t.subnets.get(key)
	counter := old.Epoch.Counter
	if n, _ := t.networks.get(key.Network); !there && !n.First() {
		counter = uint64(n.ID) // above those of an earlier network of the same name
	}
	sub := Subnet{
		SubnetKey: key, State: Held, Node: node.ID, Mode: node.Mode,
		Epoch: Epoch{Generation: t.cluster.Generation, Counter: counter + 1},
		Since: t.index, SinceTime: t.cluster.Time,
	}
	t.holdSubnet(sub)
	return sub
}

// holdSubnet stores a held subnet, with the mark past it and what its mode reserves.
func (t *tx) holdSubnet(sub Subnet) {
	n, _ := t.networks.get(sub.Network)
	if i := n.subnetIndex(sub.Prefix.Addr()); i >= n.NextSubnet {
		n.NextSubnet = i + 1
		t.putNetwork(n)
	}
	t.putSubnet(sub)
	t.setSystemReservations(sub.SubnetKey, sub.Mode)
}

// nextSubnet returns the subnet that is to be handed out next. Blocks are passed
// over as if they were reserved.
func (t *tx) nextSubnet(n Network, blocks []SubnetKey) (SubnetKey, error) {
	if t.cluster.Reclaim {
		return SubnetKey{}, fmt.Errorf("generation %d: %w", t.cluster.Generation, ErrReclaiming)
	}
	if k, ok := t.firstNeverHeld(n, n.NextSubnet, n.SubnetCount(), blocks); ok {
		return k, nil
	}
	// Below the mark only those were never held that were reserved when it passed.
	if k, ok := t.firstNeverHeld(n, 0, n.NextSubnet, blocks); ok {
		return k, nil
	}
	var best Subnet
	for _, sub := range t.subnetsIn(n) {
		if sub.State != SubnetFree || best.State != 0 && sub.Since >= best.Since {
			continue
		}
		if _, blocked := t.blocked(n, sub.SubnetKey, blocks); !blocked {
			best = sub
		}
	}
	if best.State == 0 {
		return SubnetKey{}, fmt.Errorf("network %s, %d subnets of /%d: %w",
			n.Name, n.SubnetCount(), n.SubnetBits, ErrNoAvailableSubnets)
	}
	return best.SubnetKey, nil
}

// firstNeverHeld returns the first subnet from number i up to end that has no
// record and is not blocked. It passes over a blocked range in one step.
func (t *tx) firstNeverHeld(n Network, i, end uint32, blocks []SubnetKey) (SubnetKey, bool) {
	for i < end {
		k := n.Subnet(i)
		if p, ok := t.blocked(n, k, blocks); ok {
			i = n.subnetIndex(lastAddr(p)) + 1
			continue
		}
		if _, held := t.subnets.get(k); !held {
			return k, true
		}
		i++
	}
	return SubnetKey{}, false
}

// blocked returns why the subnet is not handed out, as the block that covers it: a
// reservation, another network, or one of blocks.
func (t *tx) blocked(n Network, k SubnetKey, blocks []SubnetKey) (netip.Prefix, bool) {
	if r, ok := t.reserved(k.Network, k.Prefix); ok {
		return r.Prefix, true
	}
	if o, ok := t.ceded(n, k.Prefix); ok {
		if o.prefix.Bits() > k.Prefix.Bits() { // it has only a part of the subnet
			return k.Prefix, true
		}
		return o.prefix, true
	}
	for _, b := range blocks {
		if b.Network == k.Network && b.Prefix.Bits() <= k.Prefix.Bits() && b.Prefix.Contains(k.Prefix.Addr()) {
			return b.Prefix, true
		}
	}
	return netip.Prefix{}, false
}
