package loop

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

const ms = time.Millisecond

// A step describes one round.
type step struct {
	takes time.Duration
	next  time.Duration
	err   error
}

func TestSchedule(t *testing.T) {
	failed := step{err: errors.New("failed")}
	retries := Config{MinRetry: 100 * ms, MaxRetry: 300 * ms}
	tests := []struct {
		name  string
		cfg   Config
		steps []step          // later rounds succeed at once, and request no audit
		wakes []time.Duration // since the start
		want  []time.Duration // the starts of the rounds
	}{
		{name: "an idle loop runs once", want: []time.Duration{0}},
		{
			name:  "an audit counts from the end of the round",
			steps: []step{{takes: 5 * ms, next: 50 * ms}, {next: 10 * ms}},
			want:  []time.Duration{0, 55 * ms, 65 * ms},
		},
		{
			name:  "a wake-up replaces the audit",
			steps: []step{{next: 50 * ms}},
			wakes: []time.Duration{10 * ms},
			want:  []time.Duration{0, 10 * ms},
		},
		{
			name:  "wake-ups during a round cause one more round",
			steps: []step{{takes: 10 * ms}},
			wakes: []time.Duration{1 * ms, 2 * ms, 3 * ms},
			want:  []time.Duration{0, 10 * ms},
		},
		{
			name:  "wake-ups during the pause share one round",
			cfg:   Config{MinPause: 20 * ms},
			wakes: []time.Duration{1 * ms, 19 * ms, 100 * ms},
			want:  []time.Duration{0, 20 * ms, 100 * ms},
		},
		{
			name:  "the pause delays only an earlier audit",
			cfg:   Config{MinPause: 20 * ms},
			steps: []step{{next: 5 * ms}, {next: 50 * ms}},
			want:  []time.Duration{0, 20 * ms, 70 * ms},
		},
		{
			name:  "retries back off up to the limit",
			cfg:   retries,
			steps: []step{failed, failed, failed, failed},
			want:  []time.Duration{0, 100 * ms, 300 * ms, 600 * ms, 900 * ms},
		},
		{
			name:  "a success resets the backoff",
			cfg:   retries,
			steps: []step{failed, failed, {next: 10 * ms}, failed},
			want:  []time.Duration{0, 100 * ms, 300 * ms, 310 * ms, 410 * ms},
		},
		{
			name:  "a wake-up skips the delay but keeps the backoff",
			cfg:   retries,
			steps: []step{failed, failed},
			wakes: []time.Duration{10 * ms},
			want:  []time.Duration{0, 10 * ms, 210 * ms},
		},
		{
			name:  "an error overrides the audit",
			cfg:   retries,
			steps: []step{{next: 10 * ms, err: failed.err}},
			want:  []time.Duration{0, 100 * ms},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
				defer cancel()
				l, start := New(tt.cfg), time.Now()
				for _, at := range tt.wakes {
					time.AfterFunc(at, l.Wake)
				}
				var got []time.Duration
				l.Run(ctx, func(context.Context) (time.Duration, error) {
					var s step
					if len(got) < len(tt.steps) {
						s = tt.steps[len(got)]
					}
					got = append(got, time.Since(start))
					time.Sleep(s.takes)
					return s.next, s.err
				})
				if !slices.Equal(got, tt.want) {
					t.Errorf("rounds started at %v, want %v", got, tt.want)
				}
			})
		})
	}
}

func TestNoRoundAfterTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		l, start, rounds := New(Config{MinPause: time.Minute}), time.Now(), 0
		l.Run(ctx, func(context.Context) (time.Duration, error) {
			rounds++
			l.Wake()
			cancel()
			return ms, nil
		})
		if waited := time.Since(start); rounds != 1 || waited != 0 {
			t.Errorf("Run returned after %d rounds and %v, want one round and no pause", rounds, waited)
		}
	})
}

func TestTicks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // The clock starts at midnight.
		if got := NextTick(10 * time.Second); got != 10*time.Second {
			t.Errorf("NextTick on a tick = %v, want the whole interval", got)
		}
		time.Sleep(3300 * ms)
		if got := NextTick(10 * time.Second); got != 6700*ms {
			t.Errorf("NextTick = %v, want 6.7s", got)
		}
		if got := TickWithin(10 * time.Second); got != 9700*ms {
			t.Errorf("TickWithin(10s) = %v, want 9.7s", got)
		}
		if got := TickWithin(100 * ms); got != 100*ms {
			t.Errorf("TickWithin(100ms) = %v, want no rounding", got)
		}
	})
}
