package membership

import (
	"cmp"
	"context"
	"errors"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/ipam"
)

// WantedMode returns the mode that this node is to have where subnets have the prefix
// length bits.
func (n *Self) WantedMode(bits int) (ipam.Mode, error) {
	configured := n.opts.Config.AttachMode()
	if configured == 0 {
		return ipam.ImpliedMode(bits), nil
	}
	return configured, CheckMode(configured, bits)
}

// CheckMode refuses a mode that cannot use what it would hold.
func CheckMode(m ipam.Mode, bits int) error {
	if m.Carries(bits) {
		return nil
	}
	return api.Errorf(api.CodeConflict, "mode %s supports only subnets of /22 or smaller, but this cluster's are /%d: a bridge has too few ports", m, bits).
		WithHint("use routed mode: " + hint.SetConfig("mode", config.ModeRouted).Quoted())
}

// ModeToJoin is the mode that a joining node asks for; implied: the cluster chooses. A
// node that has a subnet keeps its mode.
func (n *Self) ModeToJoin() (m ipam.Mode, implied bool) {
	if h, ok := n.Remembered(); ok {
		return h.Subnet.Mode, false
	}
	if m = n.opts.Config.AttachMode(); m == 0 {
		return ipam.ModeBridge, true // what a server of an older version takes it for
	}
	return m, false
}

// presentMode is the mode that the node is in: as the cluster last confirmed it, else as
// the replica says. One that is in none yet gets the one that it is to have.
func (n *Member) presentMode(ctx context.Context) (ipam.Mode, error) {
	if h, ok := n.Remembered(); ok {
		return h.Subnet.Mode, nil
	}
	if n.subnetBits() == 0 {
		// The replica is empty still. What is committed brings it up to date, be it refused.
		if _, err := n.Store.Propose(ctx, ipam.Envelope{Commands: []ipam.Command{ipam.ClaimSubnet{Node: n.id.ID, Network: ipam.DefaultNetwork}}}); err != nil {
			return 0, err
		}
	}
	if known := n.Node(n.id.ID); known.Mode != 0 && !known.Removed {
		return known.Mode, nil
	}
	return n.WantedMode(n.subnetBits())
}

// subnetBits is the prefix length of the default network's subnets; 0 while the replica is empty.
func (n *Member) subnetBits() int {
	var network ipam.Network
	n.Store.View(func(s *ipam.State) { network, _ = s.Network(ipam.DefaultNetwork) })
	return network.SubnetBits
}

// register proposes the member and the claim of its subnet. A mode that the node cannot
// change to, for it has leases, gives way to the one that it has.
func (n *Member) register(ctx context.Context, member ipam.RegisterNode) ([]ipam.Result, error) {
	propose := func() ([]ipam.Result, error) {
		return n.Store.Propose(ctx, ipam.Envelope{Commands: []ipam.Command{
			member,
			ipam.ClaimSubnet{Node: member.Node, Network: ipam.DefaultNetwork},
		}})
	}
	results, err := propose()
	if err != nil || !errors.Is(results[0].Err, ipam.ErrModeInUse) {
		return results, err
	}
	member.Mode = cmp.Or(n.Node(member.Node).Mode, member.Mode)
	return propose()
}

// ConfirmMode has the cluster know the new mode, and the data directory.
func (n *Member) ConfirmMode(ctx context.Context, to ipam.Mode) (Assignment, error) {
	h, err := n.claimOnce(ctx, to)
	switch {
	case err != nil:
		return h, err
	case h.Subnet.Mode != to:
		return h, ipam.ErrModeInUse
	}
	return h, n.RememberSubnet(h)
}
