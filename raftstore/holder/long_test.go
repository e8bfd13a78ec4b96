//go:build release

package holder

import (
	"testing"
	"testing/synctest"
)

// TestRandomHistoriesLong goes on where TestRandomHistories ends.
func TestRandomHistoriesLong(t *testing.T) {
	t.Parallel()
	runHistories(t, uint64(*seeds)+1, 130)
}

// TestBoundedLong is TestBounded with 60,000 leases: some 25 MB are written to each file.
func TestBoundedLong(t *testing.T) {
	t.Parallel()
	synctest.Test(t, boundedRun{rounds: 120, batch: 500, logBytes: 256 << 10, maxLog: 16 << 20, maxJournal: 8 << 20}.test)
}
