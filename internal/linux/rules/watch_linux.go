package rules

import (
	"context"
	"encoding/binary"
	"fmt"
	"os"
	"time"
	"unsafe"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// Watch calls changed within interval of each nftables transaction in the namespace, until ctx ends, and
// then returns ctx's error. It also calls changed at the start, and whenever it cannot read the generation.
// changed must not block.
//
// Watch polls; Keeper.generation says why. A Go timer or an ordinary system call would wake the runtime's
// monitor thread too, which costs several times as much as the request. So Watch waits for a timerfd and
// makes raw system calls, none of which blocks.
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
	err = onTimer(ctx, interval, func() { _ = socket.Control(poll) }) // Control fails only after Close
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return fmt.Errorf("watch nftables: %w", err)
}

// onTimer calls fn at once and then at the multiples of interval, like chans.NextTick, until ctx ends.
func onTimer(ctx context.Context, interval time.Duration, fn func()) error {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return fmt.Errorf("create timer: %w", err)
	}
	file := os.NewFile(uintptr(fd), "timerfd")
	defer file.Close()
	now := time.Now()
	first := now.Truncate(interval).Add(interval).Sub(now)
	spec := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(first)), Interval: unix.NsecToTimespec(int64(interval))}
	if err := unix.TimerfdSettime(fd, 0, &spec, nil); err != nil {
		return fmt.Errorf("set timer: %w", err)
	}
	timer, err := file.SyscallConn()
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { _ = file.SetReadDeadline(time.Now()) })()
	var expirations [8]byte
	return timer.Read(func(fd uintptr) (done bool) {
		rawTransfer(unix.SYS_READ, fd, expirations[:]) // the timer pauses until it is read
		fn()
		return false
	})
}

// generationReader is Keeper.generation without allocations.
type generationReader struct {
	request [unix.NLMSG_HDRLEN + nfgenmsgSize]byte
	reply   [128]byte
}

// read returns the generation, or 0 after an error. The kernel queues the reply before the write returns.
func (r *generationReader) read(socket uintptr) uint32 {
	// The generation is the reply's first attribute.
	const attribute, value = len(r.request), len(r.request) + unix.NLA_HDRLEN
	const subsystem = unix.NFNL_SUBSYS_NFTABLES << 8
	host := binary.NativeEndian
	host.PutUint32(r.request[:], uint32(len(r.request)))
	host.PutUint16(r.request[4:], subsystem|unix.NFT_MSG_GETGEN)
	host.PutUint16(r.request[6:], unix.NLM_F_REQUEST)
	rawTransfer(unix.SYS_WRITE, socket, r.request[:])
	if rawTransfer(unix.SYS_READ, socket, r.reply[:]) < value+4 ||
		host.Uint16(r.reply[4:]) != subsystem|unix.NFT_MSG_NEWGEN || host.Uint16(r.reply[attribute+2:]) != unix.NFTA_GEN_ID {
		return 0
	}
	return binary.BigEndian.Uint32(r.reply[value:])
}

// rawTransfer reads or writes a non-blocking descriptor without telling the scheduler. It returns the number
// of bytes, which is 0 after an error.
func rawTransfer(call, fd uintptr, b []byte) int {
	n, _, errno := unix.RawSyscall(call, fd, uintptr(unsafe.Pointer(&b[0])), uintptr(len(b)))
	if errno != 0 {
		return 0
	}
	return int(n)
}
