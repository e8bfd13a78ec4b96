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

// NetworkSources holds a network's --allow-from setting.
type NetworkSources struct {
	Name      string
	AllowFrom ipam.AllowFrom
}

// maxOpenNetworks is the maximum number of warnings about networks that accept any source.
const maxOpenNetworks = 10

// The ingress step inspects the nftables rules that enforce --allow-from, and records any missing parts in
// Facts.IngressMissing. It is skipped if all networks allow any source, or if this node has no containers.
//
// A running agent restores missing rules by itself, so the step retries for a few seconds unless the agent is down.
func (c *collector) ingress(ctx context.Context) error {
	restricted := slices.ContainsFunc(c.f.Sources, func(n NetworkSources) bool { return n.AllowFrom != ipam.AllowAny })
	hasContainers := len(c.f.Endpoints)+len(c.f.Beside) > 0
	if !restricted || !hasContainers {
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

// ingress reports an error if --allow-from is not enforced. On a node with a public address, it also warns about each
// network that accepts any source.
func (j *judgement) ingress() {
	if missing := j.f.IngressMissing; len(missing) > 0 {
		j.error(cause.Guard, missing[0], "--allow-from is not enforced: any machine with a route reaches the containers; missing: "+strings.Join(missing, ", "), cause.FixRestart())
	}
	public := j.f.publicAddress()
	if !public.IsValid() {
		return
	}
	open := slices.DeleteFunc(slices.Clone(j.f.Sources), func(n NetworkSources) bool { return n.AllowFrom != ipam.AllowAny })
	for i, n := range open[:min(len(open), maxOpenNetworks)] {
		more := ""
		if i == maxOpenNetworks-1 && len(open) > maxOpenNetworks {
			more = fmt.Sprintf("; so do %d more networks", len(open)-maxOpenNetworks)
		}
		j.warnFix(cause.AllowFrom, n.Name,
			fmt.Sprintf("a neighbour of the public address %s can reach every port of the containers of network %s, which accepts any source%s", public, n.Name, more),
			closingFix(n.Name))
	}
}

// closingFix returns the fix that empties a network's allow-list.
func closingFix(network string) cause.Fix {
	return cause.Fix{
		Text: fmt.Sprintf("stellar network set %s --allow-from %s", network, ipam.AllowNone),
		Caveat: cause.Caveat{Effect: "the fix cuts off all clients outside the cluster that connect to a container's own address, but not those of published or forwarded ports; " +
			"to keep a client, replace the word none by its address"},
	}
}

// publicAddress returns a public address of the host, or the zero address if there is none. It ignores Stellar's bridge
// and tunnel.
func (f Facts) publicAddress() netip.Addr {
	for _, a := range f.Addrs {
		name, addr := f.LinkName(a.Index), a.Prefix.Addr()
		isPublic := addr.IsGlobalUnicast() && !ipam.AllowPrivate.Contains(addr)
		isStellars := addr == f.Gateway || name == f.Bridge || name == f.Tunnel
		if isPublic && !isStellars {
			return addr
		}
	}
	return netip.Addr{}
}
