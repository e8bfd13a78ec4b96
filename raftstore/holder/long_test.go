//go:build release

package holder

import "testing"

// TestRandomHistoriesLong goes on where TestRandomHistories ends.
func TestRandomHistoriesLong(t *testing.T) {
	t.Parallel()
	runHistories(t, uint64(*seeds)+1, 130)
}
