//go:build release

package integration

import "testing"

// TestServiceStatesWithNerdctl is TestServiceStates with the engines swapped.
func TestServiceStatesWithNerdctl(t *testing.T) {
	t.Parallel()
	liveServiceStates(t, false)
}
