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
// unless this node is the leader. A relay is replaced only when it stops working, because each change interrupts
// traffic.
func (d *Discovery) keepRelay(ctx context.Context) error {
	misses := 0
	for chans.Wait(ctx, chans.NextTick(relayInterval)) {
		if !d.member.Leads() {
			continue
		}
		relay, able, hidden := d.relays()
		if len(able) == 0 {
			continue
		}
		usable := d.member.UsableRelays(ctx, hidden)
		if relay.ID != "" {
			if slices.ContainsFunc(able, func(m ipam.Node) bool { return m.ID == relay.ID }) && usable(relay) {
				misses = 0
				continue
			}
			misses++
			if misses < relayMisses {
				continue
			}
		}
		misses = 0
		for _, m := range able {
			if m.ID == relay.ID || !usable(m) {
				continue
			}
			if err := d.member.Ensure(ctx, ipam.Set{Key: ipam.SettingRelay, Value: string(m.ID)}); err != nil {
				d.log.Debug("no relay yet", "err", err)
				break
			}
			d.log.Info("nodes behind NATs now reach each other through a relay", "relay", m.Name, "before", relay.Name)
			break
		}
	}
	return nil
}

// relays returns the current relay and two lists of nodes. The able list holds the possible relays, starting with this
// node if it qualifies. The hidden list holds the nodes behind NATs. Both lists are empty if fewer than two nodes need
// a relay.
func (d *Discovery) relays() (relay ipam.Node, able, hidden []ipam.Node) {
	d.member.Store.View(func(s *ipam.State) {
		relay, _ = s.Node(ipam.NodeID(s.Setting(ipam.SettingRelay)))
		if !routes.NeedsRelay(s) {
			return
		}
		for m := range s.Nodes() {
			f, ok := s.Facts(m.ID)
			switch {
			case !ok || m.Removed || f.Key == [32]byte{}:
			case f.Hidden:
				hidden = append(hidden, m)
			case m.ID == d.id.ID:
				able = append([]ipam.Node{m}, able...)
			default:
				able = append(able, m)
			}
		}
	})
	return relay, able, hidden
}
