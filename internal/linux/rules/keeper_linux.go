package rules

import (
	"errors"
	"fmt"
	"sync"
)

// Keeper writes and watches the sections of one network namespace. Its methods and
// its sections' methods may be called concurrently.
type Keeper struct {
	nsfd int

	mu       sync.Mutex // guards everything below, all of the sections, and one exchange with the kernel
	sections []*Section
	conn     *lastingConn // nil until the first exchange, and after an error
	// own is the number of transactions that this keeper has committed. The kernel's generation number counts the
	// transactions of all programs. The difference between the two grows only when another program changes rules.
	own  uint32
	ipv6 ipv6State
	// canRewrite is the answer of CanRewrite, or nil before the kernel has given one.
	canRewrite *bool
	busy       busyPeriod
}

// New returns a Keeper for the network namespace with the descriptor nsfd, or for the calling thread's namespace if nsfd
// is -1. It does not change the kernel. The caller must close the Keeper.
func New(nsfd int) *Keeper { return &Keeper{nsfd: nsfd} }

// Close closes the netlink connection and leaves the tables in the kernel. It is idempotent.
func (k *Keeper) Close() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.disconnect()
}

// Others returns a number that changes whenever another program changes any nftables rule. It takes a few microseconds.
func (k *Keeper) Others() (uint32, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.others()
}

func (k *Keeper) others() (uint32, error) {
	generation, err := k.generation()
	return generation - k.own, err
}

// Restore undoes other programs' changes to all sections. It also deletes a removed section's tables if they have been
// loaded again. It reads no tables unless the ruleset has changed, and it continues after an error.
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
