package check

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/diagnose/host"
)

// CollectFilters reads only what the ports of this network namespace are judged by.
func (f *Facts) CollectFilters(ctx context.Context) (err error) {
	if err := f.openSnapshot(); err != nil {
		return err
	}
	defer f.Close()
	if some, err := host.FiltersArrivals(ctx); err != nil || !some {
		return err
	}
	return f.ReadFilters(ctx)
}

// ClosedPort says what in this network namespace drops what comes from another node to a TCP port of this
// one, and the command that opens that port and the tunnel's; both are empty where nothing is known to.
func ClosedPort(ctx context.Context, from netip.Addr, at netip.AddrPort, tunnelPort uint16) (what, mend string, err error) {
	f := Facts{Address: at, TunnelPort: tunnelPort}
	if err := f.CollectFilters(ctx); err != nil {
		return "", "", err
	}
	host.ResolveIPSets(&f.Filters, []netip.Addr{from})
	call := f.fromStranger()
	call.Src = from
	if f.closed(call, at.Port(), 0).ports == nil {
		return "", "", nil
	}
	d := f.closed(call, at.Port(), tunnelPort)
	return fmt.Sprintf("%s: %s", d.Where, d.Rule), d.Fix.String(), nil
}

const (
	// knockTimeout is how long another node's port may take to answer, and knockAgain how
	// long to refuse after its agent was silent.
	knockTimeout = 3 * time.Second
	knockAgain   = 1500 * time.Millisecond
)

// Knock says why nobody answers at a node-to-node port; the error is nil if somebody does.
// It is closed if the knock met a firewall, or no host at all: where only the agent is
// missing, the host refuses.
func Knock(ctx context.Context, a netip.AddrPort) (closed bool, err error) {
	d := net.Dialer{Timeout: knockTimeout}
	c, err := d.DialContext(ctx, "tcp", a.String())
	if err == nil {
		return false, c.Close()
	}
	e, ok := errors.AsType[net.Error](err)
	return ok && e.Timeout() || errors.Is(err, unix.EHOSTUNREACH) || errors.Is(err, unix.ENETUNREACH), err
}

// Closed reports whether a port is silent that a host without a firewall would refuse,
// also after the end of ctx.
func Closed(ctx context.Context, a netip.AddrPort) bool {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), knockAgain)
	defer cancel()
	closed, _ := Knock(ctx, a)
	return closed
}
