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

// Sequence sends requests in order and stops at the first error. The process may crash between two requests, so the
// caller must order them such that the next process can complete or undo the change. A failpoint lets the fault tests
// crash at each step.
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
