package rules

import (
	"fmt"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// dryRun checks whether the kernel would accept the compiled tables. It returns one error per table, which is nil if
// the table is accepted. The caller holds k.mu.
//
// Like `nft --check`, dryRun omits the batch's end message. The kernel then loads modules and evaluates every message,
// but aborts the transaction. All tables share one batch, because each abort waits for an RCU grace period.
func (k *Keeper) dryRun(tables []Table) (refusals []error, err error) {
	// A message's sequence number is the position of its table, counted from 1.
	batch := appendRequest(nil, 0, netlink.Message{
		Header: netlink.Header{Type: unix.NFNL_MSG_BATCH_BEGIN, Flags: netlink.Request},
		Data:   []byte{unix.AF_UNSPEC, unix.NFNETLINK_V0, 0, unix.NFNL_SUBSYS_NFTABLES},
	})
	for i, table := range tables {
		messages, err := encodeTable(fmt.Sprint("stellar-dry-run-", i), table)
		if err != nil {
			return nil, err
		}
		for _, m := range messages {
			batch = appendRequest(batch, uint32(i+1), m)
		}
	}
	results := make([]error, 1+len(tables))
	if err := k.exchange(func(c *lastingConn) error { return c.sendBatch(batch, results) }); err != nil {
		return nil, err
	}
	return results[1:], results[0]
}

// withSocket runs fn with the descriptor of the keeper's connection. k.mu is held.
func (k *Keeper) withSocket(fn func(fd int) error) error {
	return k.exchange(func(c *lastingConn) error { return c.control(fn) })
}

// encodeTable returns the messages that create a table.
func encodeTable(name string, table Table) ([]netlink.Message, error) {
	batch, err := record(func(c *nftables.Conn) error {
		return add(c, c.AddTable(&nftables.Table{Name: name, Family: table.Family}), table, nil)
	})
	if err != nil {
		return nil, err
	}
	return batch[1 : len(batch)-1], nil
}
