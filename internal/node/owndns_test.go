package node

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestAwaitDNSPoll checks the delay between two polls of the DNS server. Without an internal network, the delay is
// dnsIdleInterval. Once an internal network exists, the agent polls at the next one-second tick.
func TestAwaitDNSPoll(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ internalAfter, want time.Duration }{
		{0, time.Second}, {2500 * time.Millisecond, 3 * time.Second}, {time.Hour, dnsIdleInterval},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			awaitDNSPoll(t.Context(), dnsPollInterval, func() bool { return time.Since(start) >= tt.internalAfter })
			if got := time.Since(start); got != tt.want {
				t.Errorf("with an internal network after %s: asked after %s, want %s", tt.internalAfter, got, tt.want)
			}
		})
	}
}
