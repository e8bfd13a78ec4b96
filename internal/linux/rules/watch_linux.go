package rules

import (
	"context"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/quiet"
)

// Watch polls the namespace's nftables ruleset at the given interval, and calls changed if there has been a
// transaction. It also calls changed once at the start, and whenever a poll fails. The callback must not block. Watch
// runs until ctx ends, and then returns ctx's error.
//
// See Keeper.generation for why Watch does not use notifications.
func (k *Keeper) Watch(ctx context.Context, interval time.Duration, changed func()) error {
	conn, err := netlink.Dial(unix.NETLINK_NETFILTER, &netlink.Config{NetNS: max(k.nsfd, 0)})
	if err != nil {
		return fmt.Errorf("watch nftables: %w", err)
	}
	defer conn.Close()
	socket, err := conn.SyscallConn()
	if err != nil {
		return fmt.Errorf("watch nftables: %w", err)
	}
	var reader generationReader
	var last uint32 // the kernel skips generation 0
	poll := func(fd uintptr) {
		if now := reader.read(fd); now == 0 || now != last {
			last = now
			changed()
		}
	}
	err = quiet.Every(ctx, interval, func() (done bool) {
		_ = socket.Control(poll) // Control fails only after Close
		return false
	})
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return fmt.Errorf("watch nftables: %w", err)
}

// generationReader is Keeper.generation without allocations.
type generationReader struct {
	request [unix.NLMSG_HDRLEN + nfgenmsgSize]byte
	reply   [128]byte
}

// read asks the kernel for the ruleset's generation number, and returns 0 after an error. It never has to wait, because
// the kernel has already queued its reply by the time the request is written.
func (r *generationReader) read(socket uintptr) uint32 {
	// The generation is the reply's first attribute.
	const attribute, value = len(r.request), len(r.request) + unix.NLA_HDRLEN
	const subsystem = unix.NFNL_SUBSYS_NFTABLES << 8
	host := binary.NativeEndian
	host.PutUint32(r.request[:], uint32(len(r.request)))
	host.PutUint16(r.request[4:], subsystem|unix.NFT_MSG_GETGEN)
	host.PutUint16(r.request[6:], unix.NLM_F_REQUEST)
	quiet.Write(socket, r.request[:])
	if quiet.Read(socket, r.reply[:]) < value+4 ||
		host.Uint16(r.reply[4:]) != subsystem|unix.NFT_MSG_NEWGEN || host.Uint16(r.reply[attribute+2:]) != unix.NFTA_GEN_ID {
		return 0
	}
	return binary.BigEndian.Uint32(r.reply[value:])
}
