package netsetup

import (
	"errors"
	"sync/atomic"
	"testing"

	"stellar.io/stellar/internal/testx/wait"
)

// TestPrunedBridgeIsReported deletes the bridge of an ordinary Docker network, which the agent may have to create again.
func TestPrunedBridgeIsReported(t *testing.T) {
	t.Parallel()
	var reported atomic.Bool
	b := newBed(t, routedMode, func(c *Config) { c.OnDockerBridges = func() { reported.Store(true) } }).ensure()
	b.run()
	wait.Until(t, "the deletion is reported", func() error {
		// Repeat the deletion, because the first one may precede the subscription to the kernel's notifications.
		b.host.Run(t, "sh", "-ec", "ip link add br-0123456789ab type bridge; ip link delete br-0123456789ab")
		if !reported.Load() {
			return errors.New("OnDockerBridges was not called")
		}
		return nil
	})
}
