package agent

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/internal/base/failpoint"
	"stellar.io/stellar/internal/enginestate/nerdctlstate"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore/holder"
)

const (
	// preferTimeout limits how long a container waits for its previous address to be released. A container with
	// stellar.io/strict=true is killed if it has no network after strictTimeout. The wait takes only half of that time,
	// so that the other half remains for the attach.
	preferTimeout  = time.Second
	preferInterval = 10 * time.Millisecond
)

func (p *pass) bind(ctx context.Context, rec *record) error {
	if err := failpoint.Err(failpoint.AgentBind); err != nil {
		return err
	}
	begin := p.agent.now()
	request := holder.BindRequest{Owner: rec.owner, Network: rec.config.Network, Want: rec.config.IP, Hostname: rec.config.Hostname}
	if list := p.c.shared.labels[nerdctlstate.AvoidAddresses]; list != "" {
		request.Avoid = addressList(list)
	}
	lease, err := p.bindReclaiming(ctx, rec, request)
	result := okOrError(err)
	if err == nil && lease.Provisional {
		result = "provisional"
	}
	p.agent.cfg.Metrics.bindTime.WithLabelValues(result).Observe(p.agent.now().Sub(begin).Seconds())
	p.clock.lap("lease")
	failpoint.Hit(failpoint.AgentBound)
	return bindError(err, rec.config.IP)
}

// addressList is a comma-separated list of IP addresses.
type addressList string

func (l addressList) Contains(a netip.Addr) bool {
	return strings.Contains(","+string(l)+",", ","+a.String()+",")
}

// bindPreferring allocates an address, and tries to give a recreated container its previous address. id is the
// container's key in the address history, and stays the same when the container is recreated. If the previous address
// is still being released, bindPreferring waits up to preferTimeout for it.
func (p *pass) bindPreferring(ctx context.Context, r holder.BindRequest, id identity) (holder.Lease, error) {
	last := p.agent.history.last(id)
	if r.Want.IsValid() || !last.Addr.IsValid() {
		return p.agent.cfg.Leases.Bind(ctx, r)
	}
	wait, cancel := p.agent.waits.WithTimeout(ctx, preferTimeout)
	defer cancel()
	if _, held := p.agent.cfg.Leases.Lookup(last.Owner); held && subjectOf(last.Owner) != p.c.subject {
		// A replacement container exists. If containerd no longer has the old container, treat it as deleted without
		// waiting for the delete event.
		deleted := func(h *hint) { h.record, h.replaced, h.deleted = true, true, p.agent.now() }
		// If this fails, the old container keeps its address.
		_, _ = p.agent.workUntil(wait, subjectOf(last.Owner), deleted, firstEndpoint, once)
	}
	return p.bindAfter(ctx, wait, r, last)
}

// bindAfter allocates last.Addr if that address is free or becomes free before wait ends. Otherwise it allocates any
// free address.
func (p *pass) bindAfter(ctx, wait context.Context, r holder.BindRequest, last lastAddress) (holder.Lease, error) {
	for r.Prefer, r.Predecessor = last.Addr, last.Owner; ; {
		lease, err := p.agent.cfg.Leases.Bind(ctx, r)
		if !errors.Is(err, holder.ErrUnresolved) || !r.Prefer.IsValid() {
			return lease, err
		}
		if !p.agent.waits.Sleep(wait, preferInterval) {
			r.Prefer = netip.Addr{}
		}
	}
}

// identityOf returns the record's key in the address history. The key is zero for an attachment without a container.
func (p *pass) identityOf(rec *record) identity {
	if p.c.identity == "" {
		return identity{}
	}
	return identity{p.c.Namespace, rec.shared.network, p.c.identity}
}

// recordAddress saves the record's address in the address history.
func (p *pass) recordAddress(rec *record) {
	lease, ok := p.agent.cfg.Leases.Lookup(rec.owner)
	hasDynamicLease := ok && !lease.Static
	if hasDynamicLease && p.c.identity != "" && !p.agent.moved(rec) {
		p.agent.history.record(lastAddress{p.identityOf(rec), lease.Addr, rec.owner, rec.shared.finished})
	}
}

// bindError translates an error from allocating an address. If the cause is known, it returns a *labels.RejectError,
// which rejects the container. Otherwise it wraps err.
func bindError(err error, want netip.Addr) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, holder.ErrUnresolved):
		// An earlier operation on the address, such as its release, is still unconfirmed. The address may be free soon,
		// so return an ordinary error, which causes a retry.

	case errors.Is(err, holder.ErrOwnerElsewhere):
		return labels.Reject("address", "%v; if this machine is a clone of that node, recreate the container", err)
	case errors.Is(err, ipam.ErrOutOfSubnet):
		return labels.Reject("address", "address %s is not in this node's subnet", want)
	case errors.Is(err, ipam.ErrAddressTaken):
		return labels.Reject("address-taken", "address %s is taken", want)
	case errors.Is(err, ipam.ErrAddressReserved):
		return labels.Reject("address-reserved", "address %s is reserved", want)
	case errors.Is(err, ipam.ErrNoAvailableSubnets):
		return labels.Reject("subnet-full", "%v", err)
	case errors.Is(err, ipam.ErrNoAvailableIP):
		return labels.Reject("subnet-full", "subnet full: no address is free")
	}
	return fmt.Errorf("bind address: %w", err)
}
