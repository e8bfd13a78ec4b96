package rules

import (
	"errors"
	"fmt"
	"sync"
)

// Keeper writes and watches the sections of one network namespace. Its methods and
// those of its sections may be called concurrently.
type Keeper struct {
	nsfd int

	mu       sync.Mutex // guards everything below, all of the sections, and one exchange with the kernel
	sections []*Section
	conn     *lastingConn // nil until the first exchange, and after an error
	// own counts our transactions. Each raises the kernel's generation by one, and so
	// does each of anybody else: the difference changes only when others change rules.
	own  uint32
	ipv6 ipv6State
	// canRewrite is the answer of CanRewrite, or nil before the kernel has given one.
	canRewrite *bool
}

// New returns the keeper of the namespace with the open descriptor nsfd; -1 is the
// calling thread's. It changes nothing. The caller closes it.
func New(nsfd int) *Keeper { return &Keeper{nsfd: nsfd} }

// Close leaves the tables as they are. It may be called again.
func (k *Keeper) Close() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.disconnect()
}

// Others returns a number that changes whenever somebody else changes an nftables rule,
// ours or not. It costs a few microseconds.
func (k *Keeper) Others() (uint32, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.others()
}

func (k *Keeper) others() (uint32, error) {
	generation, err := k.generation()
	return generation - k.own, err
}

// Restore puts right what others have changed in any section since it was written, and deletes
// the tables of a removed section that others have loaded again. It reads nothing while nobody
// has changed rules. It goes on past a failure.
func (k *Keeper) Restore() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	var errs []error
	for _, s := range k.sections {
		var err error
		switch {
		case s.left != nil:
			err = s.restore()
		case s.removed:
			err = s.keepRemoved()
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("restore nftables tables %s: %w", s.name, err))
		}
	}
	return errors.Join(errs...)
}
