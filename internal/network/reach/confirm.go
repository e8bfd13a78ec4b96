package reach

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/backoff"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
)

const (
	// confirmMin and confirmMax bound the polling interval for peers that have not confirmed a path change.
	confirmMin, confirmMax = 50 * time.Millisecond, 2 * time.Second
	confirmTimeout         = time.Second
	confirmParallel        = 16
)

// keepConfirming asks peers whether they have applied a path change, until ctx ends. It calls moved whenever a pending
// change can proceed.
func (w *Ways) keepConfirming(ctx context.Context, moved func()) error {
	var retry <-chan time.Time
	for attempt := 0; ; attempt++ {
		select {
		case <-ctx.Done():
			return nil
		case <-w.confirmWake:
			attempt = 0
		case <-retry:
		}
		retry = nil
		var g errgroup.Group
		g.SetLimit(confirmParallel)
		for name, p := range w.pendingPeers() {
			retry = time.After(backoff.Delay(attempt, confirmMin, confirmMax))
			g.Go(func() error {
				if w.confirm(ctx, name, p) {
					moved()
				}
				return nil
			})
		}
		_ = g.Wait() // Every goroutine returns nil.
	}
}

func (w *Ways) pendingPeers() map[string]peerPath {
	w.mu.Lock()
	defer w.mu.Unlock()
	out := map[string]peerPath{}
	for name, p := range w.applied.Peers {
		if p.pending() {
			out[name] = p
		}
	}
	return out
}

// confirm reports whether this node can finish moving a peer's traffic into or out of the tunnel. That depends on the
// peer having done its part, so confirm fetches the peer's routes and records the result.
//
// When leaving a direct path, confirm skips the request if the peer's old address is no longer on a directly attached
// network. The peer cannot be using the direct path in that case.
func (w *Ways) confirm(ctx context.Context, name string, asked peerPath) bool {
	offLink := false
	if !asked.wanted.Plain() && asked.Plain.Path == routes.Direct {
		_, onLink := w.onLink(asked.Plain.To)
		offLink = !onLink && !connected(asked.Plain.To)
	}
	if !offLink && !confirms(w.routesOf(ctx, name), asked.wanted.Plain()) {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	p, known := w.applied.Peers[name]
	if !known || !p.since.Equal(asked.since) {
		return false // the answer is about an earlier change
	}
	p.confirmed, p.offLink = !offLink, offLink
	w.applied.Peers[name] = p
	return true
}

// routesOf fetches a peer's IPv4 routes to this node. It returns nil if the peer's agent does not answer.
func (w *Ways) routesOf(ctx context.Context, name string) []api.Route {
	var self, peer ipam.Node
	w.cluster.View(func(s *ipam.State) {
		self, _ = s.Node(w.cfg.Self)
		peer, _ = s.NodeByName(name)
	})
	at, err := netip.ParseAddrPort(peer.Address)
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	list, err := w.cluster.RoutesTo(ctx, peer.ID, at, self.Name)
	if err != nil {
		w.log.Debug("cannot ask a peer for its routes", "node", name, "err", err)
		return nil
	}
	return slices.DeleteFunc(list, func(r api.Route) bool { return r.Destination.Addr().Is6() })
}

// confirms reports whether a peer is ready for a path change, judging by the peer's routes to this node. For a change
// to an unencrypted path (toPlain), the peer is ready once it accepts unencrypted packets. For a change to the tunnel,
// the peer is ready once it sends only encrypted packets.
func confirms(list []api.Route, toPlain bool) bool {
	for _, r := range list {
		path := routes.Path(r.Path)
		wantsPlain := path.Plain() && r.PathReason != whyNoHandshake || r.PathReason == whyPeerPending
		maySendPlain := path.Plain() || r.State == string(routes.Missing)
		if wantsPlain != toPlain || !toPlain && maySendPlain {
			return false
		}
	}
	return len(list) > 0
}
