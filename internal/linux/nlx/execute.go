package nlx

import (
	"errors"
	"slices"
	"sync"
	"syscall"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// receiveBuffers is a buffer pool that avoids the netlink library's allocation of 64 KiB for every datagram.
var receiveBuffers = sync.Pool{New: func() any { return new([nl.RECEIVE_BUFFER_SIZE]byte) }}

// receive reads the next datagram and returns its messages. It returns nil if the sender is not the kernel. The caller
// may retain the messages.
func (c *Conn) receive() ([]syscall.NetlinkMessage, error) {
	buf := receiveBuffers.Get().(*[nl.RECEIVE_BUFFER_SIZE]byte)
	defer receiveBuffers.Put(buf)
	n, sender, err := unix.Recvfrom(c.raw.Socket.GetFd(), buf[:], unix.MSG_DONTWAIT)
	if errors.Is(err, unix.EAGAIN) { // Fall back to the library's blocking read, which has a timeout.
		messages, from, err := c.raw.Socket.Receive()
		if err != nil || from.Pid != nl.PidKernel {
			return nil, err
		}
		return messages, nil
	}
	if from, ok := sender.(*unix.SockaddrNetlink); err != nil || !ok || from.Pid != nl.PidKernel {
		return nil, err
	}
	aligned := (n + unix.NLMSG_ALIGNTO - 1) &^ (unix.NLMSG_ALIGNTO - 1)
	return syscall.ParseNetlinkMessage(slices.Clone(buf[:aligned]))
}

// execute sends a request and passes each reply's payload to the callback. It returns a bare errno if the kernel
// rejects the request, and netlink.ErrDumpInterrupted if a concurrent change interrupted a dump.
func (c *Conn) execute(req *nl.NetlinkRequest, reply func([]byte)) error {
	c.raw.Seq++
	req.Seq = c.raw.Seq
	if err := c.raw.Socket.Send(req); err != nil {
		return err
	}
	var interrupted error
	for {
		messages, err := c.receive()
		if err != nil {
			return err
		}
		for _, m := range messages {
			if m.Header.Seq != req.Seq {
				continue // This is a reply to an earlier, failed request.
			}
			if m.Header.Flags&unix.NLM_F_DUMP_INTR != 0 {
				interrupted = netlink.ErrDumpInterrupted
			}
			if m.Header.Type == unix.NLMSG_DONE || m.Header.Type == unix.NLMSG_ERROR {
				if errno := errnoOf(m); errno != 0 {
					return errno
				}
				return interrupted
			}
			reply(m.Data)
			if m.Header.Flags&unix.NLM_F_MULTI == 0 {
				return interrupted
			}
		}
	}
}

// errnoOf returns the status in NLMSG_ERROR or NLMSG_DONE. The latter may have none.
func errnoOf(m syscall.NetlinkMessage) syscall.Errno {
	return syscall.Errno(-int32(number(m.Data[:min(4, len(m.Data))])))
}
