package names

import (
	"context"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"
)

// TestProbesArePaced: a probe that fails at once, as at an unreachable route, is not repeated
// at once, and a route that is away for a moment takes no names away.
func TestProbesArePaced(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const duration = time.Minute
		s := New(Config{})
		ctx, cancel := context.WithTimeout(t.Context(), duration)
		defer cancel()
		var probes int
		time.AfterFunc(lookPause+time.Second, func() {
			if s.zone.isSilent(nodeB) {
				t.Error("the machine is dead one second after the first failure")
			}
		})
		s.watch(ctx, Machine{ID: nodeB}, func(context.Context, netip.AddrPort, time.Duration) (answers, known bool) {
			if probes++; probes > int(duration/backPause) {
				t.Errorf("%d probes within %s", probes, duration)
				cancel()
			}
			return probes == 1, true
		})
		if !s.zone.isSilent(nodeB) {
			t.Error("the machine is not dead")
		}
	})
}
