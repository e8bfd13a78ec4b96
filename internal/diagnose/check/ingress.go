package check

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
)

// NetworkSources is a network with the sources that it allows.
type NetworkSources struct {
	Name      string
	AllowFrom ipam.AllowFrom
	Internal  bool
}

// maxOpenNetworks bounds the warnings about networks that accept any source.
const maxOpenNetworks = 10

// ingress finds the missing rules for --allow-from, if a network needs them. A running agent gets time to restore them.
func (c *collector) ingress(ctx context.Context) error {
	if !slices.ContainsFunc(c.f.Sources, func(n NetworkSources) bool { return n.AllowFrom != ipam.AllowAny }) || len(c.f.Endpoints)+len(c.f.Beside) == 0 {
		return nil
	}
	for attempt := 1; ; attempt++ {
		missing, err := netsetup.LookIngress(-1)
		if len(missing) == 0 || c.f.AgentDown != "" || attempt == guardLooks {
			c.f.IngressMissing = missing
			return err
		}
		if !chans.Sleep(ctx, settle) {
			return ctx.Err()
		}
	}
}

// ingress reports limits that are not in force, and networks without one on a node with a
// public address.
func (j *judgement) ingress() {
	if missing := j.f.IngressMissing; len(missing) > 0 {
		j.error(cause.Guard, missing[0], "--allow-from is not enforced: any machine with a route reaches the containers; missing: "+strings.Join(missing, ", "), cause.FixRestart)
	}
	public := j.f.publicAddress()
	if !public.IsValid() {
		return
	}
	open := slices.DeleteFunc(slices.Clone(j.f.Sources), func(n NetworkSources) bool { return n.AllowFrom != ipam.AllowAny })
	for i, n := range open[:min(len(open), maxOpenNetworks)] {
		limit, more := ipam.AllowPrivate, ""
		if n.Internal {
			limit = ipam.AllowNone
		}
		if i == maxOpenNetworks-1 && len(open) > maxOpenNetworks {
			more = fmt.Sprintf("; so do %d more networks", len(open)-maxOpenNetworks)
		}
		j.warn(cause.AllowFrom, n.Name,
			fmt.Sprintf("a neighbour of the public address %s can reach every port of the containers of network %s, which accepts any source%s", public, n.Name, more),
			fmt.Sprintf("stellar network set %s --allow-from %s", n.Name, limit))
	}
}

// publicAddress returns an address of the host outside the private ranges and the cluster's own
// links; zero if it has none.
func (f Facts) publicAddress() netip.Addr {
	for _, a := range f.Addrs {
		name, addr := f.LinkName(a.Index), a.Prefix.Addr()
		if addr.IsGlobalUnicast() && !ipam.AllowPrivate.Contains(addr) && addr != f.Gateway && name != f.Bridge && name != f.Tunnel {
			return addr
		}
	}
	return netip.Addr{}
}
