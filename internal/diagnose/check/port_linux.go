package check

import (
	"context"
	"fmt"
	"net/netip"
	"time"

	"stellar.io/stellar/internal/diagnose/host"
	"stellar.io/stellar/internal/linux/probe"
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

// closedTimeout is how long a node's port may take to refuse a connection after its agent was silent.
const closedTimeout = 1500 * time.Millisecond

// Closed reports whether another node's port neither accepts nor refuses a connection. A firewall then drops the packets,
// or the host is down. Closed also works after the end of ctx.
func Closed(ctx context.Context, a netip.AddrPort) bool {
	return probe.Host().Send(context.WithoutCancel(ctx), probe.TCP{Target: a, Timeout: closedTimeout}).IsLost()
}
