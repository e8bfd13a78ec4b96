package exits

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"stellar.io/stellar/internal/base/loop"
	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/ipam"
)

// An exit node forwards nothing to its own addresses: its firewall and its programs would see a private source, and
// might trust it. Containers therefore reach those addresses by this node's uplink, like any visitor. The cluster's state
// has only the advertised address, so the Keeper asks the exit node for the others.

// addressTimeout limits one request for the exit node's addresses.
const addressTimeout = 5 * time.Second

// exitAddresses holds the public addresses that an exit node has reported.
type exitAddresses struct {
	Of    Gateway      `json:"of"`
	Addrs []netip.Addr `json:"addrs,omitempty"`
}

// auditAddresses is a loop.Round that asks the exit node for its addresses. It runs after each change of that node, and
// once per auditInterval.
func (k *Keeper) auditAddresses(ctx context.Context) (time.Duration, error) {
	gateway := k.State().Gateway
	if gateway.Name == "" {
		return 0, nil
	}
	k.fetchAddresses(ctx, gateway)
	return loop.NextTick(auditInterval), nil
}

// fetchAddresses stores the exit node's answer for the next round. Without an answer, the previous addresses stay.
func (k *Keeper) fetchAddresses(ctx context.Context, gateway Gateway) {
	src := k.sources.Load()
	if src == nil || src.PublicAddresses == nil {
		return
	}
	var node ipam.Node
	src.Cluster.Read(func(v replica.View) { node, _ = v.NodeByName(gateway.Name) })
	if node.ID == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, addressTimeout)
	defer cancel()
	addrs, err := src.PublicAddresses(ctx, node)
	if err != nil {
		k.cfg.Logger.Debug("cannot ask the exit for its addresses", "node", gateway.Name, "err", err)
		return
	}
	last := k.reported.Swap(&exitAddresses{Of: gateway, Addrs: addrs})
	if last == nil || last.Of != gateway || !slices.Equal(last.Addrs, addrs) {
		k.Changed()
	}
}

// addressesFor returns the latest report of the exit node in s. It drops the report of a former exit node, whose
// addresses may have other owners by now.
func (k *Keeper) addressesFor(s saved) exitAddresses {
	for _, report := range []*exitAddresses{k.reported.Load(), &s.ExitAddresses} {
		if report != nil && report.Of == s.Gateway {
			return *report
		}
	}
	return exitAddresses{}
}
