//go:build release

package integration

import "testing"

// TestSplitUpWithNewDocker is TestSplitUp with compose 5.
func TestSplitUpWithNewDocker(t *testing.T) {
	t.Parallel()
	newUpBed(t, newDocker).withDocker()
}

// TestSplitUpWithNerdctl uses nerdctl to run the cases of TestSplitUp that do not depend on Docker.
func TestSplitUpWithNerdctl(t *testing.T) {
	t.Parallel()
	newUpBed(t, "").withEitherEngine()
}
