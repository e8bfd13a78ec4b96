//go:build release

package integration

import "testing"

// TestSplitUpWithNewDocker is TestSplitUp with compose 5.
func TestSplitUpWithNewDocker(t *testing.T) {
	t.Parallel()
	newUpBed(t, newDocker).withDocker()
}

// TestSplitUpWithNerdctl has the cases of TestSplitUp that need no plain Docker.
func TestSplitUpWithNerdctl(t *testing.T) {
	t.Parallel()
	newUpBed(t, "").withEitherEngine()
}
