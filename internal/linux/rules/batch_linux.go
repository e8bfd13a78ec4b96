package rules

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// This file sends nftables batches without the library's Flush. Flush has no dry run, and it requests a reply to every
// message. A few hundred replies overflow the receive buffer of an unprivileged container, which cannot enlarge it.

// FixSendBuffer is the remedy for a transaction that fails with unix.EMSGSIZE. The number is nftBuffer.
const FixSendBuffer = "on the container's host, run `sysctl -w net.core.wmem_max=33554432`, and add that setting to /etc/sysctl.d there, or it ends at a reboot"

var errSendBuffer = fmt.Errorf("%w for the send buffer of an unprivileged container; %s", unix.EMSGSIZE, FixSendBuffer)

// record calls build and returns the netlink messages that it queues, without sending them. The result includes the
// batch's begin and end messages, or is empty if build queues nothing.
//
// record uses a fake connection, because the nftables library has no other way to expose its messages.
func record(build func(*nftables.Conn) error) (batch []netlink.Message, err error) {
	recorder := &nftables.Conn{TestDial: func(sent []netlink.Message) ([]netlink.Message, error) {
		if len(sent) == 0 {
			return nil, io.EOF // There are no replies.
		}
		batch = sent
		return nil, nil
	}}
	if err := build(recorder); err != nil {
		return nil, err
	}
	err = recorder.Flush()
	return batch, err
}

// commitBatch sends an nftables transaction to the kernel, and returns the kernel's first error. messages must be a
// complete batch, as returned by the record function.
func (c *lastingConn) commitBatch(messages []netlink.Message) error {
	var batch []byte
	for _, m := range messages {
		batch = appendRequest(batch, 0, m)
	}
	refusal := make([]error, 1)
	if err := c.sendBatch(batch, refusal); err != nil {
		return err
	}
	return refusal[0]
}

// sendBatch writes the encoded requests, and fills results as readRefusals does.
func (c *lastingConn) sendBatch(batch []byte, results []error) error {
	return c.control(func(fd int) error {
		_, err := unix.Write(fd, batch)
		if errors.Is(err, unix.EMSGSIZE) && len(batch) < nftBuffer {
			return errSendBuffer
		}
		if err != nil {
			return err
		}
		return readRefusals(fd, results)
	})
}

// control runs fn with the connection's descriptor.
func (c *lastingConn) control(fn func(fd int) error) error {
	socket, err := c.socket.SyscallConn()
	if err != nil {
		return err
	}
	var fnErr error
	err = socket.Control(func(fd uintptr) { fnErr = fn(int(fd)) })
	return errors.Join(err, fnErr)
}

// appendRequest encodes m so that the kernel replies only if it refuses m.
func appendRequest(batch []byte, sequence uint32, m netlink.Message) []byte {
	host := binary.NativeEndian
	batch = host.AppendUint32(batch, uint32(unix.NLMSG_HDRLEN+len(m.Data)))
	batch = host.AppendUint16(batch, uint16(m.Header.Type))
	batch = host.AppendUint16(batch, uint16(m.Header.Flags&^(netlink.Acknowledge|netlink.Echo)))
	batch = host.AppendUint32(batch, sequence)
	batch = host.AppendUint32(batch, 0) // The kernel knows the sender's port.
	return append(batch, m.Data...)
}

// readRefusals stores the first error of each sequence number in results. The kernel
// has queued all replies to a batch by the time that the write returns.
func readRefusals(fd int, results []error) error {
	// Each reply is a separate datagram. The short buffer truncates the copy of the request that follows the error
	// code.
	var reply struct {
		unix.NlMsghdr
		Code int32
	}
	buffer := make([]byte, binary.Size(reply))
	for {
		n, _, err := unix.Recvfrom(fd, buffer, unix.MSG_DONTWAIT)
		if errors.Is(err, unix.EAGAIN) {
			return nil
		}
		if err == nil {
			_, err = binary.Decode(buffer[:n], binary.NativeEndian, &reply)
		}
		if err != nil {
			return err
		}
		isRefusal := reply.Type == unix.NLMSG_ERROR && reply.Code != 0
		if isRefusal && reply.Seq < uint32(len(results)) && results[reply.Seq] == nil {
			results[reply.Seq] = unix.Errno(-reply.Code)
		}
	}
}
