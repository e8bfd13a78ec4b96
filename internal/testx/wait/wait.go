// Package wait polls for a condition, with one timeout that all tests share. Only tests use it. Start reading at wait.go.
package wait

import (
	"time"

	"stellar.io/stellar/internal/base/backoff"
)

// Timeout is how long a test waits for anything on the real clock. It detects a hang and
// says nothing about speed: speed targets belong in `make bench`.
const Timeout = Slowdown * time.Minute

// TB is the part of testing.TB that this package uses.
type TB interface {
	Helper()
	Fatalf(format string, args ...any)
}

// Until calls try until it returns nil. After Timeout it fails the test with the last error.
func Until(t TB, what string, try func() error) {
	t.Helper()
	if err := Poll(try); err != nil {
		t.Fatalf("timeout after %s: %s: %v", Timeout, what, err)
	}
}

// Poll calls try until it returns nil, and returns its last error after Timeout.
//
// A try often starts processes, and many tests wait at once. So each pause is a growing multiple of the time that
// the last try took, which leaves the processors to the code under test.
func Poll(try func() error) error {
	const maxMultiple, maxPause = 6, 2 * time.Second
	deadline := time.Now().Add(Timeout)
	for attempt := 0; ; attempt++ {
		start := time.Now()
		err := try()
		if err == nil || time.Now().After(deadline) {
			return err
		}
		pause := time.Duration(min(attempt+1, maxMultiple)) * time.Since(start)
		time.Sleep(min(max(pause, backoff.Delay(attempt, time.Millisecond, 20*time.Millisecond)), maxPause))
	}
}
