package exitlock

import (
	"fmt"
	"sync"

	"stellar.io/stellar/internal/linux/exitroute"
	"stellar.io/stellar/internal/linux/noderules"
	"stellar.io/stellar/internal/linux/noderules/layout"
	"stellar.io/stellar/internal/linux/rules"
)

// guestTables writes the nftables tables inside containers. Each method takes the file descriptor of a namespace.
type guestTables struct {
	hasIPv6 bool
	// After a transaction, closing the socket blocks for some 20 ms. A container's start must not wait for that.
	closing sync.WaitGroup
}

// sync writes the tables, unless the container has them already.
func (t *guestTables) sync(namespace int, lock exitroute.GuestLock) error {
	tables := noderules.GuestExitTables(lock, t.hasIPv6)
	return t.use(namespace, func(section *rules.Section) error {
		absent, _, err := section.Missing(tables)
		if err != nil || len(absent) == 0 {
			return err
		}
		return section.Sync(tables, nil)
	})
}

func (t *guestTables) remove(namespace int) error { return t.use(namespace, (*rules.Section).Remove) }

func (t *guestTables) use(namespace int, change func(*rules.Section) error) error {
	keeper := rules.New(namespace)
	defer t.closing.Go(keeper.Close)
	if err := change(keeper.Section(layout.GuestExitTable, func() {}, rules.IPv4)); err != nil {
		return fmt.Errorf("nftables table %s of a container: %w", layout.GuestExitTable, err)
	}
	return nil
}
