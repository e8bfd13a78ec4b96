//go:build release

package integration

import "testing"

// TestServiceStatesWithNerdctl checks that a server reports the states of another machine's compose services. The
// server uses Docker. The other machine uses nerdctl and is behind a NAT.
func TestServiceStatesWithNerdctl(t *testing.T) {
	t.Parallel()
	liveServiceStates(t, false)
}
