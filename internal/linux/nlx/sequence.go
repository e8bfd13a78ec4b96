package nlx

import (
	"errors"
	"fmt"

	"stellar.io/stellar/internal/base/failpoint"
)

// Request is one step of a change that takes several netlink requests.
type Request struct {
	Op     string // names the operation in errors: "set MTU"
	Ignore error  // counts as success, such as unix.EEXIST for an idempotent add
	Send   func() error
}

// Sequence sends requests in order and stops at the first error. The process can die between
// any two, so the caller orders them such that a later process completes or deletes the
// result; the crash suite stops it at each.
func Sequence(requests ...Request) error {
	for i, r := range requests {
		if i > 0 {
			if err := failpoint.Err(failpoint.NetSequence); err != nil {
				return err
			}
		}
		if err := r.Send(); err != nil && !errors.Is(err, r.Ignore) {
			return fmt.Errorf("%s: %w", r.Op, err)
		}
	}
	return nil
}
