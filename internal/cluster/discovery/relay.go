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
	// relayInterval is between two looks whether the relay answers.
	relayInterval = time.Second
	// relayMisses is how often it may fail to in a row.
	relayMisses = 3
)

// keepRelay has the cluster name a member by which those reach each other that cannot be
// called, as long as this node leads. One that answers stays: each change costs a moment.
func (d *Discovery) keepRelay(ctx context.Context) error {
	misses := 0
	for chans.Sleep(ctx, relayInterval) {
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
			if misses++; misses < relayMisses {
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
			d.log.Info("nodes that cannot be called reach each other by a relay", "relay", m.Name, "before", relay.Name)
			break
		}
	}
	return nil
}

// relays returns the present relay, those that could be it, this node first, and those that need it.
// None are able while fewer than two nodes need one.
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
