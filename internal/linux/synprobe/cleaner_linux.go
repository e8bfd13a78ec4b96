package synprobe

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"time"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nlx"
)

// retryPause is the pause after a failed deletion. A kernel that lacks nf_conntrack_netlink runs modprobe for each
// attempt.
const retryPause = time.Minute

// Cleaner makes the connections of periodic probes, and deletes their entries from the host's conntrack table. The
// kernel would keep an entry for ten seconds after a reset, and for two minutes if a firewall drops or rejects the
// probe. Exempting probes from tracking is no alternative, because a stateful firewall would drop their replies.
//
// The zero value is ready for concurrent use. It opens one netlink socket at the first use.
type Cleaner struct {
	mu       sync.Mutex // guards the fields below, and serializes the requests
	conn     *nlx.Conn
	failedAt time.Time
}

// Connect dials an IPv4 target, calls use, and resets the connection. It returns the error of the dial. If the
// conntrack entry cannot be deleted, it expires by itself.
func (c *Cleaner) Connect(ctx context.Context, dialer net.Dialer, target netip.AddrPort, use func(net.Conn)) error {
	var source netip.AddrPort
	dialer = withSource(dialer, target, &source)
	conn, err := dialer.DialContext(ctx, "tcp4", target.String())
	defer c.deleteFlow(source, target)
	if err != nil {
		return err
	}
	defer conn.Close()
	// After an orderly close, the last packets would create a new entry.
	_ = conn.(*net.TCPConn).SetLinger(0) // fails only if the connection is closed
	use(conn)
	return nil
}

func (c *Cleaner) deleteFlow(source, target netip.AddrPort) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !source.IsValid() || time.Since(c.failedAt) < retryPause {
		return
	}
	var err error
	if c.conn == nil {
		c.conn, err = nlx.Dial(netns.None(), unix.NETLINK_NETFILTER)
	}
	if err == nil {
		err = c.conn.DeleteTCPFlow(source, target)
	}
	if err != nil {
		c.failedAt = time.Now()
	}
}

// Close releases the netlink socket. No call of Connect may overlap or follow.
func (c *Cleaner) Close() {
	if c.conn != nil {
		c.conn.Close()
	}
}

// withSource returns a copy of dialer that stores its socket's local address in source, even if the dial fails. The
// dialer must dial target, which is an IPv4 address.
//
// The kernel chooses the local address in connect(2), and package net reports it only after a success. So the copy
// starts to connect in its Control function. Package net's own call then just waits for that attempt.
func withSource(dialer net.Dialer, target netip.AddrPort, source *netip.AddrPort) net.Dialer {
	setOptions := dialer.Control
	dialer.Control = func(network, address string, c syscall.RawConn) error {
		if setOptions != nil {
			if err := setOptions(network, address, c); err != nil {
				return err
			}
		}
		var connectErr error
		err := c.Control(func(fd uintptr) { *source, connectErr = startConnect(int(fd), target) })
		return errors.Join(err, connectErr)
	}
	return dialer
}

// startConnect sends the SYN of a non-blocking IPv4 socket, and returns the socket's local address.
func startConnect(fd int, target netip.AddrPort) (netip.AddrPort, error) {
	err := unix.Connect(fd, &unix.SockaddrInet4{Addr: target.Addr().As4(), Port: int(target.Port())})
	if err != nil && !errors.Is(err, unix.EINPROGRESS) {
		return netip.AddrPort{}, err
	}
	name, err := unix.Getsockname(fd)
	local, ok := name.(*unix.SockaddrInet4)
	if !ok {
		return netip.AddrPort{}, err
	}
	return netip.AddrPortFrom(netip.AddrFrom4(local.Addr), uint16(local.Port)), nil
}
