//go:build release

package integration

import "testing"

// TestServiceStatesWithNerdctl runs compose services with nerdctl on a machine behind a NAT, and checks that a server
// with Docker reports their states.
func TestServiceStatesWithNerdctl(t *testing.T) {
	t.Parallel()
	liveServiceStates(t, false)
}
