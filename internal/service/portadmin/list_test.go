package portadmin

import (
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
)

func TestFailedProbeFromOutside(t *testing.T) {
	t.Parallel()
	for port, want := range map[int]string{443: api.SeverityError, smtpPort: api.SeverityWarning} {
		listener := api.PortForward{PublishedPort: api.PublishedPort{HostPort: port}}
		target := api.PortForward{Problem: &api.CheckFinding{Code: cause.PortSilent, Severity: api.SeverityWarning}}
		if got := merge(listener, target).Problem.Severity; got != want {
			t.Errorf("port %d: got %s, want %s", port, got, want)
		}
	}
}
