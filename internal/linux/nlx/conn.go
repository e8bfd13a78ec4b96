// Package nlx supplements github.com/vishvananda/netlink. Callers use the library's typed
// calls on a Conn; this package adds only:
//
//   - sockets in a namespace, without ever leaving a thread there (Dial);
//   - complete dumps (Dump) and a subscription that survives an overrun (Subscribe);
//   - routes and addresses as comparable netip values;
//   - requests and attributes for which the library has no typed call, sent with its nl package.
//
// The library returns a bare errno: whoever calls it names the object and the operation.
package nlx

import (
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nsx"
)

const (
	// timeout is how long a request waits for a reply before it fails with unix.EAGAIN. The kernel replies
	// synchronously, so the timeout expires only if a reply is lost.
	timeout = 30 * time.Second
	// maxDumpAttempts bounds how often an interrupted dump is repeated.
	maxDumpAttempts = 10
)

// Conn is a netlink.Handle for one netlink protocol in one namespace. It is not safe for concurrent use. Do not call
// methods of other protocols, because they would act on the calling thread's namespace.
type Conn struct {
	*netlink.Handle
	ns        netns.NsHandle
	protocol  int
	raw       *nl.SocketHandle // for raw requests, because Handle does not expose its sockets
	ipv6Flows bool             // see IncludeIPv6
}

// Dial opens a connection of a protocol (unix.NETLINK_ROUTE, …) in ns. netns.None() is the
// calling thread's namespace.
func Dial(ns netns.NsHandle, protocol int) (*Conn, error) {
	c := &Conn{ns: ns, protocol: protocol, raw: &nl.SocketHandle{}}
	err := in(ns, func() (err error) {
		if c.Handle, err = netlink.NewHandle(protocol); err != nil {
			return err
		}
		if c.raw.Socket, err = nl.GetNetlinkSocketAt(netns.None(), netns.None(), protocol); err != nil {
			return err
		}
		tv := unix.NsecToTimeval(timeout.Nanoseconds())
		return errors.Join(c.SetSocketTimeout(timeout), c.raw.Socket.SetSendTimeout(&tv), c.raw.Socket.SetReceiveTimeout(&tv))
	})
	if err != nil {
		c.Close()
		return nil, fmt.Errorf("open netlink socket: %w", err)
	}
	return c, nil
}

// InNamespace runs fn in the namespace that was given to Dial, whose handle must still be open. It is for
// system calls that take an interface index but no socket.
func (c *Conn) InNamespace(fn func() error) error { return in(c.ns, fn) }

// in calls open inside the namespace ns. It avoids the netlink library's own namespace switching, which ignores a
// failure to switch the thread back.
func in(ns netns.NsHandle, open func() error) error {
	if !ns.IsOpen() {
		return open()
	}
	return nsx.Do(ns, open)
}

// Close releases the sockets. It may be called again.
func (c *Conn) Close() {
	if c.Handle != nil {
		c.Handle.Close()
		c.Handle = nil // a closed Handle would go on working, in the calling thread's namespace
	}
	c.raw.Close()
}

// Dump calls a netlink listing function, and retries if a concurrent change interrupts the dump. It never returns a
// partial list, because callers delete objects that are not listed. After maxDumpAttempts it returns
// netlink.ErrDumpInterrupted.
func Dump[T any](list func() ([]T, error)) ([]T, error) {
	for attempt := 1; ; attempt++ {
		all, err := list()
		if err == nil {
			return all, nil
		}
		if !errors.Is(err, netlink.ErrDumpInterrupted) || attempt == maxDumpAttempts {
			return nil, err
		}
	}
}

// request returns a request that uses c's socket, and so acts on c's namespace.
func (c *Conn) request(typ, flags int, data ...nl.NetlinkRequestData) *nl.NetlinkRequest {
	req := nl.NewNetlinkRequest(typ, flags)
	req.Sockets, req.Data = map[int]*nl.SocketHandle{c.protocol: c.raw}, data
	return req
}

// change sends a request and waits for its acknowledgement.
func (c *Conn) change(typ, flags int, data ...nl.NetlinkRequestData) error {
	_, err := c.request(typ, flags|unix.NLM_F_ACK, data...).Execute(c.protocol, 0)
	return err
}

// get requests one object and returns the reply's payload.
func (c *Conn) get(typ int, data ...nl.NetlinkRequestData) ([]byte, error) {
	replies, err := c.request(typ, 0, data...).Execute(c.protocol, 0)
	if err != nil {
		return nil, err
	}
	if len(replies) != 1 {
		return nil, fmt.Errorf("%d replies, want one", len(replies))
	}
	return replies[0], nil
}

// dump requests all objects of a type and returns the objects that parse accepts. parse must not use c.
func dump[T any](c *Conn, parse func([]byte) (T, bool), typ int, data ...nl.NetlinkRequestData) ([]T, error) {
	return Dump(func() (all []T, err error) {
		err = c.request(typ, unix.NLM_F_DUMP, data...).ExecuteIter(c.protocol, 0, func(b []byte) bool {
			if v, ok := parse(b); ok {
				all = append(all, v)
			}
			return true
		})
		return all, err
	})
}

// attrs yields the type and value of each netlink attribute in b, after skipping a header of the given size. It clears
// the nested and byte order flags in the type. It stops at a malformed attribute, and does not allocate.
func attrs(b []byte, header int) iter.Seq2[uint16, []byte] {
	return func(yield func(uint16, []byte) bool) {
		for rest := b[min(header, len(b)):]; len(rest) >= unix.SizeofRtAttr; {
			size, typ := int(binary.NativeEndian.Uint16(rest)), binary.NativeEndian.Uint16(rest[2:])
			if size < unix.SizeofRtAttr || size > len(rest) || !yield(typ&nl.NLA_TYPE_MASK, rest[unix.SizeofRtAttr:size]) {
				return
			}
			padded := (size + unix.RTA_ALIGNTO - 1) &^ (unix.RTA_ALIGNTO - 1)
			rest = rest[min(padded, len(rest)):]
		}
	}
}

// attr returns the value of the attribute at a path of nested types; nil if there is none.
func attr(b []byte, header int, path ...uint16) []byte {
	for typ, v := range attrs(b, header) {
		switch {
		case typ != path[0]:
		case len(path) == 1:
			return v
		default:
			return attr(v, 0, path[1:]...)
		}
	}
	return nil
}

// number decodes an integer attribute of one, two or four bytes in host byte order. It returns 0 for other sizes.
func number(v []byte) uint32 {
	switch len(v) {
	case 1:
		return uint32(v[0])
	case 2:
		return uint32(nl.NativeEndian().Uint16(v))
	case 4:
		return nl.NativeEndian().Uint32(v)
	}
	return 0
}

// nested builds an attribute that holds others.
func nested(typ int, children ...*nl.RtAttr) *nl.RtAttr {
	a := nl.NewRtAttr(typ, nil)
	for _, child := range children {
		a.AddChild(child)
	}
	return a
}
