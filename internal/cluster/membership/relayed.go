package membership

import (
	"context"
	"slices"
	"sync"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
)

const (
	// relayPause is between two looks whether the relay answers.
	relayPause = time.Second
	// relayMisses is how often it may fail to in a row.
	relayMisses = 3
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
		usable := n.usableRelays(ctx)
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

// usableRelays returns a test of whether a member can relay: its machine answers the peer monitor,
// and its agent, which adds new nodes to the tunnel, is in touch with a server.
func (n *Member) usableRelays(ctx context.Context) func(ipam.Node) bool {
	p := Presence{Raft: n.raftStates(ctx), Peers: n.Monitored()}
	following := sync.OnceValue(func() Following { return n.whoFollows(ctx) }) // asks the other servers
	return func(m ipam.Node) bool {
		if _, inRaft := p.Raft[m.ID]; !inRaft {
			p.Following = following()
		}
		return p.status(m) == api.NodeReady && !p.Peers.Of(m.ID).Down()
	}
}
