package rules

import (
	"errors"
	"fmt"
	"testing"

	"golang.org/x/sys/unix"
)

// TestDistinct: what the library says of each message comes once, and is recognised.
func TestDistinct(t *testing.T) {
	t.Parallel()
	var all error
	for range 40 {
		all = errors.Join(all, fmt.Errorf("receive: %w", unix.ETIMEDOUT))
	}
	all = errors.Join(all, unix.EPERM, unix.EPERM)
	err := distinct(fmt.Errorf("flush: %w", all))
	if want := "receive: connection timed out\noperation not permitted"; err == nil || err.Error() != want {
		t.Errorf("%v, want %s", err, want)
	}
	if !errors.Is(err, unix.ETIMEDOUT) || !errors.Is(err, unix.EPERM) {
		t.Errorf("%v is neither cause", err)
	}
	if err := distinct(nil); err != nil {
		t.Errorf("of no error: %v", err)
	}
	if err := distinct(unix.EBUSY); !errors.Is(err, unix.EBUSY) {
		t.Errorf("of one error: %v", err)
	}
}
