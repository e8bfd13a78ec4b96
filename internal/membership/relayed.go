package membership

import (
	"context"
	"time"

	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
)

const (
	// relayPause is between two looks whether the relay answers.
	relayPause = 2 * time.Second
	// relayMisses is how often it may fail to in a row.
	relayMisses = 2
)

// keepRelay has the cluster name a member by which those reach each other that cannot be
// called, as long as this node leads. One that answers stays: each change costs a moment.
func (n *Member) keepRelay(ctx context.Context) error {
	misses := 0
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(relayPause):
		}
		if n.Port == nil || n.Store.Stats().State != "leader" {
			continue
		}
		relay, able := n.relays()
		if len(able) == 0 {
			continue
		}
		if relay.ID != "" {
			if n.alive(ctx, relay) {
				misses = 0
				continue
			}
			if misses++; misses < relayMisses {
				continue
			}
		}
		misses = 0
		for _, m := range able {
			if m.ID == relay.ID || !n.alive(ctx, m) {
				continue
			}
			if err := n.Propose(ctx, ipam.Set{Key: ipam.SettingRelay, Value: string(m.ID)}); err != nil {
				n.log.Debug("no relay yet", "err", err)
				break
			}
			n.log.Info("nodes that cannot be called reach each other by a relay", "relay", m.Name, "before", relay.Name)
			break
		}
	}
}

// relays returns the present relay and those that could be it, this node first; none are
// able while fewer than two nodes need one.
func (n *Member) relays() (relay ipam.Node, able []ipam.Node) {
	n.Store.View(func(s *ipam.State) {
		relay, _ = s.Node(ipam.NodeID(s.Setting(ipam.SettingRelay)))
		if !routes.NeedsRelay(s) {
			return
		}
		for m := range s.Nodes() {
			f, ok := s.Facts(m.ID)
			switch {
			case !ok || m.Removed || f.Key == [32]byte{} || f.Hidden:
			case m.ID == n.id.ID:
				able = append([]ipam.Node{m}, able...)
			default:
				able = append(able, m)
			}
		}
	})
	return relay, able
}

func (n *Member) alive(ctx context.Context, m ipam.Node) bool {
	if m.ID == n.id.ID {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, callPatience)
	defer cancel()
	return n.Port.Reaches(ctx, m.ID, m.Address) == nil
}
