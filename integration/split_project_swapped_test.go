//go:build release

package integration

import "testing"

// TestSplitProjectWithDockerOnTheServer is TestSplitProject with the engines swapped.
func TestSplitProjectWithDockerOnTheServer(t *testing.T) {
	t.Parallel()
	liveSplitProject(t, false)
}
