package feeder

import (
	"testing"

	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/enginestate/dockerstate"
)

// TestNotReady checks the reasons, and that only their changes are signalled. Each signal makes the directory ask the engines.
func TestNotReady(t *testing.T) {
	t.Parallel()
	b, signals := newAgentBed(t), 0
	b.announcer.cfg.ReadinessChanged = func() { signals++ }
	probed, checked, unread := endpointAt("pg1", "172.16.0.2"), endpointAt("web1", "172.16.0.3"), endpointAt("laptop", "172.16.0.4")
	probed.Service, probed.Port = "db", 5432
	checked.Service, checked.Health = "web", dockerstate.HealthUnknown
	unread.Known = false // Such a lease makes each refresh build a new observation.
	expect := func(l directory.Lease, reason string, wantSignals int) {
		t.Helper()
		b.endpoints, signals = []directory.Lease{probed, checked, unread}, 0
		b.announcer.refresh(false)
		if got := b.announcer.NotReady(l.Owner, l.Addr); got != reason || signals != wantSignals {
			t.Errorf("got %q after %d signals, want %q after %d", got, signals, reason, wantSignals)
		}
	}
	expect(probed, "no probe has passed yet", 1)
	expect(checked, "its health is not known yet", 0)
	expect(endpointAt("former", "172.16.0.2"), "it is not in DNS yet", 0)

	b.announcer.setReady(t.Context(), targetOf(probed), "port 5432 refuses connections")
	expect(probed, "port 5432 refuses connections", 1)
	b.announcer.setReady(t.Context(), targetOf(probed), "")
	expect(probed, "", 1)

	checked.Health = dockerstate.Unhealthy
	expect(checked, "its health check does not pass", 1)
	checked.Health = dockerstate.Healthy
	expect(checked, "", 1)
}
