package reach

import (
	"slices"
	"time"

	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/routes"
	"stellar.io/stellar/routes/tunnel"
)

// initiationSize is the size of WireGuard's handshake initiation. That message does not prove a working path, because a peer
// also sends it when it receives nothing from this node.
const initiationSize = 148

// Traffic watches WireGuard's receive counters to see which peers are sending packets. Those peers are evidently alive,
// which saves the peer monitor a probe. The zero value is ready to use. Traffic is not safe for concurrent use.
type Traffic struct {
	received map[string]int64
	at       time.Time
}

// Heard returns the tunnel peers from which packets have arrived since the last call. It returns nothing in a cluster of
// more than monitor.MaxMesh nodes, where reading all WireGuard counters would cost more than the probes that it saves.
func (t *Traffic) Heard(targets []monitor.Target, readContacts func() ([]tunnel.Contact, error)) (u monitor.Update) {
	last := *t
	*t = Traffic{at: time.Now()}
	tunnelled := func(t monitor.Target) bool { return t.Path == string(routes.Tunnel) }
	if len(targets) >= monitor.MaxMesh || !slices.ContainsFunc(targets, tunnelled) {
		return u
	}
	contacts, err := readContacts()
	if err != nil {
		return u // the device reports its own errors
	}
	t.received = make(map[string]int64, len(contacts))
	for _, c := range contacts {
		t.received[c.Node] = c.Received
	}
	for _, target := range targets {
		before, known := last.received[target.Name]
		grown := t.received[target.Name] - before
		receivedTraffic := known && grown > 0 && grown != initiationSize
		if tunnelled(target) && receivedTraffic {
			u.Heard, u.HeardWithin = append(u.Heard, target.ID), time.Since(last.at)
		}
	}
	return u
}
