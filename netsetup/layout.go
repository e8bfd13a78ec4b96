package netsetup

import (
	"context"
	"net/netip"

	"stellar.io/stellar/internal/linux/nlx"
	"stellar.io/stellar/ipam"
)

// layout is what the two modes differ in: what all endpoints share, and what an
// endpoint needs besides its pair of links. bridged and routed are the two; mixed puts
// them together on one node.
type layout interface {
	// ready reports whether what the endpoints share has been there once. Free.
	ready() bool
	// sync makes what the endpoints share what it must be and reports what it had to
	// change, unless it is only now made for the first time.
	sync(ctx context.Context) error
	// version changes when all host ends have to be looked at again.
	version() int64
	// sysctls are parameters, path and value, that are looked at each second.
	sysctls() [][2]string
	// capacity is the most endpoints of a subnet, and full why it is not more.
	capacity(h home) int
	full(h home) string
	// leave removes what the other mode has left, links being all of the host's.
	leave(c *nlx.Conn, links []nlx.Link) error

	// again says whether a request for a pair that was refused may succeed now.
	again(ctx context.Context, a *attachment, refused error) (bool, error)
	// host returns the requests that configure the host's end. A later process deletes a link
	// without an alias and repairs one with it, so what adopt does not repair precedes the alias.
	host(a *attachment) []nlx.Request
	// refused says what it means that the kernel has refused one of them.
	refused(a *attachment, err error) error
	// guest returns the requests that configure the container's end. The route to dst comes
	// last, and is the only one that can fail with unix.EEXIST.
	guest(a *attachment, dst netip.Prefix) []nlx.Request
	// entered is called when the table knows of the port.
	entered(a *attachment) error

	// expose opens the way from the host's 127.0.0.1 to a port whose container publishes
	// ports: see openLoopback.
	expose(c *nlx.Conn, p port) error
	// want is what the host's end must look like.
	want(p port) portWant
	// entries makes what ports need besides their links what it must be.
	entries(c *nlx.Conn, ports []port) error
	// forget removes what the host remembers of addresses.
	forget(c *nlx.Conn, addrs []netip.Addr) error
	// notice reads a notification that is about no port's link; done: nothing else is
	// to be learnt from it.
	notice(w *watch, typ uint16, body []byte) (done bool)

	// sides are what iptables tells our endpoints by.
	sides() []side
}

func newLayout(n *Network) layout {
	if n.cfg.Mode == ipam.ModeRouted {
		return &routed{n: n}
	}
	return &mixed{bridged: &bridged{n: n}, apart: &routed{n: n}}
}
