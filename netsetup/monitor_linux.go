package netsetup

import (
	"context"
	"time"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/linux/rules"
)

// monitorRetry is the time between two attempts to subscribe to nftables transactions.
const monitorRetry = time.Second

// monitorRules fills w.transaction after each nftables transaction, until ctx ends. While it has
// no subscription it does so every tableCheckDelay.
func (w *watch) monitorRules(ctx context.Context, subscribe func() (*rules.Monitor, error)) {
	changed := func() { chans.Notify(w.transaction) }
	for logged := ""; ctx.Err() == nil; {
		m, err := subscribe()
		if err == nil {
			changed() // for the time before the subscription
			err = m.Run(ctx, changed)
		}
		if ctx.Err() == nil && err.Error() != logged {
			logged = err.Error()
			w.n.log.Warn("no nftables notifications, polling instead", "err", err)
		}
		for retry := time.Now().Add(monitorRetry); time.Now().Before(retry) && chans.Sleep(ctx, tableCheckDelay); {
			changed()
		}
	}
}
