package agent

import (
	"testing"
	"time"
)

// TestRepairLimit: some repairs of a link may follow each other, the others wait.
func TestRepairLimit(t *testing.T) {
	t.Parallel()
	var c container
	now := time.Unix(1e9, 0)
	for i, want := range []time.Duration{0, 0, 0, repairInterval, 2 * repairInterval} {
		if got := c.reserveRepair(now); got != want {
			t.Errorf("repair %d waits %s, want %s", i+1, got, want)
		}
	}
	if got := c.reserveRepair(now.Add(5 * repairInterval)); got != 0 {
		t.Errorf("after a long rest a repair waits %s", got)
	}
}
