package catalog

import (
	"context"
	"encoding/json"
	"sync/atomic"
	"time"

	"stellar.io/stellar/internal/base/backoff"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/ipam"
)

const (
	firstReportTimeout = 4 * time.Second
	minReconnectDelay  = 100 * time.Millisecond
	maxReconnectDelay  = 3 * time.Second
)

type subscriptionKey struct {
	network string
	node    ipam.NodeID
}

// subscription receives one peer's reports for one network.
type subscription struct {
	address string
	started time.Time
	stop    func()
	report  atomic.Pointer[report] // the latest report; nil until a report arrives
	failure atomic.Pointer[error]  // why the last stream ended; reset to nil when a report arrives
}

func (s *subscription) overdue() bool { return time.Since(s.started) >= firstReportTimeout }

// subscribe starts and stops the streams that deliver the peers' reports, so that there is one stream per network and
// peer. It restarts a stream if the peer's address has changed.
func (k *Keeper) subscribe(ctx context.Context, src *Sources) {
	addresses := map[subscriptionKey]string{}
	for name, n := range k.state.Networks {
		for _, m := range n.Members {
			if m.ID != k.cfg.Node {
				addresses[subscriptionKey{name, m.ID}] = m.Address
			}
		}
	}
	for key, s := range k.subscriptions {
		if address, wanted := addresses[key]; !wanted || address != s.address {
			s.stop()
			delete(k.subscriptions, key)
		}
	}
	for key, address := range addresses {
		if k.subscriptions[key] == nil {
			s := &subscription{address: address, started: time.Now()}
			s.stop = spawn(ctx, func(ctx context.Context) { s.run(ctx, src, key, k.Changed) })
			k.subscriptions[key] = s
		}
	}
}

func (s *subscription) run(ctx context.Context, src *Sources, key subscriptionKey, changed func()) {
	defer time.AfterFunc(firstReportTimeout, changed).Stop()
	for attempt := 0; ; attempt++ {
		err := src.Watch(ctx, key.node, s.address, key.network, func(data []byte) error {
			r, err := decodeReport(data)
			if err != nil {
				return err
			}
			attempt = 0
			s.report.Store(r)
			s.failure.Store(nil)
			changed()
			return nil
		})
		if previous := s.failure.Swap(&err); previous == nil || (*previous).Error() != err.Error() {
			changed()
		}
		if !chans.Sleep(ctx, backoff.Jitter(backoff.Delay(attempt, minReconnectDelay, maxReconnectDelay), 0.5, 1)) {
			return
		}
	}
}

// ServeReports implements peerapi.ContainersFunc: it sends this node's report for a network, and sends it again after
// each change. It sends nothing until this process has read the local containers, even if a saved report exists.
func (k *Keeper) ServeReports(ctx context.Context, network string, send func(report []byte) error) error {
	var sent *report
	for {
		now := k.published.Load()
		if own := now.networks[network].own; own != nil && own != sent {
			data, err := json.Marshal(own.withoutDockerAddresses())
			if err != nil {
				return err
			}
			if err := send(data); err != nil {
				return err
			}
			sent = own
		}
		if now.replaced == nil || !chans.Wait(ctx, now.replaced) {
			return nil
		}
	}
}
