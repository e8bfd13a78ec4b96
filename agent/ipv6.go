package agent

import (
	"net/netip"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/ipam"
)

// ipv6Reporter is an optional part of Network. Without it, no endpoint has IPv6. The Network gives
// running containers their IPv6 addresses by itself; the agent only shows them.
type ipv6Reporter interface {
	// EndpointIPv6 returns the address of the owner's interface, or why it has none although IPv6 is on.
	EndpointIPv6(o ipam.Owner) (addr netip.Addr, reason string)
}

// describeIPv6 fills in what the owner's interface has now.
func (a *Agent) describeIPv6(e *Endpoint, o ipam.Owner) {
	if n, ok := a.cfg.Network.(ipv6Reporter); ok {
		e.IPv6Address, e.IPv6Reason = n.EndpointIPv6(o)
	}
}

// IPv6Changed queues the containers that use the owner's endpoint, which has gained or lost its IPv6
// address, has another reason for lacking one, or needs an attach to get it.
func (a *Agent) IPv6Changed(o ipam.Owner) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.addEach(anyCurrent(func(r *record) bool { return r.owner == o || r.shared.guestOf == o }))
}

// VerifyIPv6 is the part of CNI's CHECK for a client that ADD gave an IPv6 address. It returns a
// *labels.RejectError if the interface has lost it. That the operator has switched IPv6 off or
// changed the prefix is no fault of the attachment.
func (a *Agent) VerifyIPv6(r Request) error {
	if e := a.shownFor(r); e.IPv6Reason != "" {
		return labels.Reject("address", "it has lost its IPv6 address: %s", e.IPv6Reason)
	}
	return nil
}
