package membership

import (
	"context"
	"errors"

	"stellar.io/stellar/api"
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
	return api.Errorf(api.CodeConflict, "a node in mode %s serves subnets of /22 or smaller, and those of this cluster are /%d: a bridge has too few ports", m, bits).
		WithHint(`take mode = "` + m.String() + `" out of /etc/stellar/config.toml (and --mode ` + m.String() + ` from the command line) and restart the agent: it is then routed`)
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
	if !n.knowsNetwork() {
		// The replica is empty still. What is committed brings it up to date, be it refused.
		if _, err := n.Store.Propose(ctx, ipam.Envelope{Commands: []ipam.Command{ipam.ClaimSubnet{Node: n.id.ID, Network: ipam.DefaultNetwork}}}); err != nil {
			return 0, err
		}
	}
	var bits int
	var m ipam.Mode
	n.Store.View(func(s *ipam.State) {
		net, _ := s.Network(ipam.DefaultNetwork)
		bits = net.SubnetBits
		if known, ok := s.Node(n.id.ID); ok && !known.Removed {
			m = known.Mode
		}
	})
	if m != 0 {
		return m, nil
	}
	return n.WantedMode(bits)
}

func (n *Member) knowsNetwork() (ok bool) {
	n.Store.View(func(s *ipam.State) { _, ok = s.Network(ipam.DefaultNetwork) })
	return ok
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
	n.Store.View(func(s *ipam.State) {
		if m, ok := s.Node(member.Node); ok {
			member.Mode = m.Mode
		}
	})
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
