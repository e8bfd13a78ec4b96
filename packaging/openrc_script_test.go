package packaging

import (
	"os/exec"
	"strings"
	"testing"
)

// TestOpenRCWaitsOnlyForStartedContainerd runs the script's last step with stubs for OpenRC's functions and for timeout.
// Docker waits for that step, so the step must not wait for a containerd that Docker starts.
func TestOpenRCWaitsOnlyForStartedContainerd(t *testing.T) {
	t.Parallel()
	// The script is edited so that any machine counts as a member of a cluster.
	const script = `ebegin() { :; }; ewend() { :; }; timeout() { echo "$*" >&3; }
service_started() { [ "$1" = "$started" ]; }
started=$1; eval "$(sed 's|/var/lib/stellar/tls/node.crt|/|' openrc/stellar)"
command=stellar; start_post 3>&1`
	for started, want := range map[string]string{
		"containerd": "-s KILL 15 stellar wait ready --timeout 10s",
		"nothing":    "-s KILL 15 stellar wait ready --ignore-containerd --timeout 10s",
	} {
		out, err := exec.CommandContext(t.Context(), "sh", "-c", script, "sh", started).CombinedOutput()
		if got := strings.TrimSpace(string(out)); got != want || err != nil {
			t.Errorf("OpenRC has started %s: the step runs %q (%v), want %q", started, got, err, want)
		}
	}
}
