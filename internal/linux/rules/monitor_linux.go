package rules

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/mdlayher/netlink"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// Monitor reports the nftables transactions of a namespace, the keeper's own too. It receives one
// message for each, however many rules and elements it changes.
type Monitor struct{ conn *netlink.Conn }

// Monitor subscribes to the transactions in the keeper's namespace. Run reports each that is
// committed after Monitor has returned.
func (k *Keeper) Monitor() (*Monitor, error) {
	conn, err := netlink.Dial(unix.NETLINK_NETFILTER, &netlink.Config{NetNS: max(k.nsfd, 0)})
	if err != nil {
		return nil, fmt.Errorf("monitor nftables: %w", err)
	}
	filter, err := generationFilter()
	if err == nil {
		err = errors.Join(conn.SetBPF(filter), conn.JoinGroup(unix.NFNLGRP_NFTABLES))
	}
	if err != nil {
		return nil, fmt.Errorf("monitor nftables: %w", errors.Join(err, conn.Close()))
	}
	return &Monitor{conn}, nil
}

// generationFilter passes only NFT_MSG_NEWGEN, which ends each transaction in a datagram of its own.
func generationFilter() ([]bpf.RawInstruction, error) {
	const typeOffset = 4 // in struct nlmsghdr
	// The type is in host order, and a load is big-endian.
	newGen := binary.BigEndian.Uint16(binary.NativeEndian.AppendUint16(nil, unix.NFNL_SUBSYS_NFTABLES<<8|unix.NFT_MSG_NEWGEN))
	return bpf.Assemble([]bpf.Instruction{
		bpf.LoadAbsolute{Off: typeOffset, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: uint32(newGen), SkipFalse: 1},
		bpf.RetConstant{Val: 1 << 16},
		bpf.RetConstant{Val: 0},
	})
}

// Run calls changed at least once after each transaction, also after one whose notification was
// lost. It returns when ctx ends or the socket fails, and closes the monitor.
func (m *Monitor) Run(ctx context.Context, changed func()) error {
	closeConn := func() { _ = m.conn.Close() } // nothing was written
	defer closeConn()
	defer context.AfterFunc(ctx, closeConn)()
	for {
		// After an overrun the kernel drops notifications until the queue is empty. The call for the
		// last queued one comes after those transactions.
		_, err := m.conn.Receive()
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil && !errors.Is(err, unix.ENOBUFS) {
			return fmt.Errorf("monitor nftables: %w", err)
		}
		changed()
	}
}
