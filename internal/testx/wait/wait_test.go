package wait

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestPoll(t *testing.T) {
	errNotYet := errors.New("not yet")
	for _, tc := range []struct {
		name  string
		after time.Duration // when the condition begins to hold
		want  error
	}{
		{"at once", 0, nil},
		{"just before the deadline", Timeout - time.Millisecond, nil},
		{"too late", Timeout + time.Second, errNotYet},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			err := Poll(func() error {
				if time.Since(start) < tc.after {
					return errNotYet
				}
				return nil
			})
			if !errors.Is(err, tc.want) {
				t.Errorf("%s: got %v, want %v", tc.name, err, tc.want)
			}
		})
	}
}

func TestPollRestsAfterCostlyTries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const cost, length = 50 * time.Millisecond, 10 * time.Second
		var busy time.Duration
		start := time.Now()
		Until(t, "the time has passed", func() error {
			time.Sleep(cost)
			busy += cost
			if time.Since(start) < length {
				return errors.New("not yet")
			}
			return nil
		})
		if busy > length/5 {
			t.Errorf("the tries took %s of %s, want at most a fifth", busy, length)
		}
	})
}
