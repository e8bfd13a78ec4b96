package rules

import (
	"errors"
	"testing"
	"time"

	"stellar.io/stellar/internal/base/logs"
)

func TestOnlyALastingDisturbanceIsAWarning(t *testing.T) {
	t.Parallel()
	var p busyPeriod
	start := time.Now()
	for _, step := range []struct {
		at        time.Duration
		transient bool
	}{{0, true}, {40 * time.Second, true}, {80 * time.Second, false}, {90 * time.Second, false}, {time.Hour, true}} {
		err := p.fail(start.Add(step.at))
		if !errors.Is(err, ErrBusy) || logs.IsTransient(err) != step.transient {
			t.Errorf("after %s: %v is transient: %t, want %t", step.at, err, logs.IsTransient(err), step.transient)
		}
	}
}
