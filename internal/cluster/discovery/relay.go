package discovery

import (
	"context"
	"slices"
	"time"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
)

const (
	// relayInterval is the time between checks of the relay.
	relayInterval = time.Second
	// relayMisses is how many checks in a row must fail before the relay is replaced.
	relayMisses = 3
)

// keepRelay chooses the member that relays traffic between nodes behind NATs. It runs on every node, but does nothing
// unless this node is the leader. A relay is replaced only when it stops working, or when some LAN cannot dial it,
// because each change interrupts traffic.
func (d *Discovery) keepRelay(ctx context.Context) error {
	misses := 0
	for chans.Wait(ctx, chans.NextTick(relayInterval)) {
		if !d.member.Leads() {
			continue
		}
		c := d.relayChoice()
		if len(c.open)+len(c.limited) == 0 {
			continue
		}
		best, found := c.best(d.member.UsableRelays(ctx, c.hidden))
		if found && best.ID == c.current.ID {
			misses = 0
			continue
		}
		misses++
		if c.current.ID != "" && misses < relayMisses {
			continue
		}
		misses = 0
		if !found {
			continue
		}
		if err := d.member.Ensure(ctx, ipam.Set{Key: ipam.SettingRelay, Value: string(best.ID)}); err != nil {
			d.log.Debug("no relay yet", "err", err)
			continue
		}
		d.log.Info("nodes behind NATs now reach each other through a relay", "relay", best.Name, "before", c.current.Name)
	}
	return nil
}

// relayChoice holds the nodes that have a tunnel, grouped by who can dial them. Within a group, the current relay comes
// first, and then this node.
type relayChoice struct {
	current ipam.Node
	open    []ipam.Node // No dial to these nodes has failed.
	limited []ipam.Node // Some LANs cannot dial these nodes.
	hidden  []ipam.Node // No other LAN can dial these nodes.
}

// best returns the first usable node that can be dialled.
func (c relayChoice) best(usable func(ipam.Node) bool) (relay ipam.Node, found bool) {
	for _, m := range slices.Concat(c.open, c.limited) {
		if usable(m) {
			return m, true
		}
	}
	return ipam.Node{}, false
}

// relayChoice returns the possible relays. The groups are empty if no pair of nodes needs a relay.
func (d *Discovery) relayChoice() (c relayChoice) {
	d.member.Store.View(func(s *ipam.State) {
		c.current, _ = s.Node(ipam.NodeID(s.Setting(ipam.SettingRelay)))
		if !routes.NeedsRelay(s) {
			return
		}
		nodes := slices.Collect(s.Nodes())
		for _, first := range []ipam.NodeID{d.id.ID, c.current.ID} {
			if i := slices.IndexFunc(nodes, func(m ipam.Node) bool { return m.ID == first }); i > 0 {
				nodes = slices.Concat(nodes[i:i+1], nodes[:i], nodes[i+1:])
			}
		}
		for _, m := range nodes {
			f, ok := s.Facts(m.ID)
			switch {
			case !ok || m.Removed || f.Key == [32]byte{}:
			case f.Hidden:
				c.hidden = append(c.hidden, m)
			case f.UnreachedFrom != "":
				c.limited = append(c.limited, m)
			default:
				c.open = append(c.open, m)
			}
		}
	})
	return c
}
