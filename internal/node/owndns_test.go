package node

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestAwaitDNSPoll checks how long the agent waits before it polls the DNS server. The wait normally lasts
// dnsIdleInterval. If an internal network exists or appears, the wait ends within a second.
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
