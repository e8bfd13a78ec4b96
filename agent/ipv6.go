package agent

import (
	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/ipam"
)

// describeIPv6 copies the current IPv6 state of the owner's interface into e.
func (a *Agent) describeIPv6(e *Endpoint, o ipam.Owner) {
	e.IPv6Address, e.IPv6Reason = a.cfg.Network.EndpointIPv6(o)
	e.IPv6Fix = a.cfg.Network.EndpointIPv6Fix(o)
}

// IPv6Changed schedules a reconciliation for every container that owns or shares the endpoint identified by o. Call it
// when the endpoint's IPv6 state changes, or when the endpoint must be attached again to get its IPv6 address.
func (a *Agent) IPv6Changed(o ipam.Owner) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.addEach(anyCurrent(func(r *record) bool { return r.owner == o || r.shared.guestOf == o }))
}

// VerifyIPv6 implements CNI's CHECK for an interface that got an IPv6 address from ADD. It returns a
// *labels.RejectError if the interface has lost the address. It succeeds if the operator has disabled IPv6 or changed
// the prefix.
func (a *Agent) VerifyIPv6(r Request) error {
	if e := a.shownFor(r); e.IPv6Reason != "" {
		return labels.Reject("address", "it has lost its IPv6 address: %s", e.IPv6Reason)
	}
	return nil
}
