package holder

import (
	"net/netip"
	"slices"
	"time"

	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore/journal"
)

// Lease is an owner's lease, bound or attached, as callers see it.
type Lease struct {
	Addr     netip.Addr
	Network  string // of the address
	Owner    ipam.Owner
	Attached bool   // an interface carries the address
	Static   bool   // the owner asked for this very address
	Hostname string // as given to Bind
	// Provisional: the lease is in the journal, but no leader has confirmed it yet.
	Provisional bool
	Since       time.Time // wall clock of the Bind, for people
}

// BindRequest asks for an address.
type BindRequest struct {
	Owner    ipam.Owner
	Network  string     // whoever has several holders chooses by it; a Holder itself does not look
	Want     netip.Addr // this very address; zero: the holder picks one
	Hostname string
	Range    netip.Prefix // the holder picks from this part of its subnet; zero: from all of it
	Except   netip.Addr   // with Range: an address that it does not pick
	// Prefer is picked first, if it is not Except, and free or cooling after Predecessor. Range does not limit it.
	// While its last owner's bind is unresolved, the new lease is provisional.
	Prefer      netip.Addr
	Predecessor ipam.Owner
	// Avoid, unless it is nil, has addresses that the holder does not pick, not even as Prefer.
	Avoid interface{ Contains(netip.Addr) bool }
}

// Live is an address that an interface in the kernel carries.
type Live struct {
	Addr  netip.Addr
	Owner ipam.Owner
}

// Counts counts the addresses of the subnet: Total = Bound + Attached + Cooling +
// Reserved + Free.
type Counts struct {
	Total    int
	Bound    int
	Attached int
	Cooling  int // released, not yet free; also those with an unresolved command
	Reserved int
	Free     int
	// Provisional counts the bound and attached ones that no leader has confirmed.
	Provisional int
}

// lease is the holder's own record of an address: until the address is free, and the replica
// knows. Holder.mu guards it.
type lease struct {
	addr     netip.Addr
	owner    ipam.Owner
	static   bool
	hostname string
	since    time.Time

	active     bool  // the owner has the address; else it was released
	attached   bool  // an interface carries it
	attachedAt int64 // Holder.now of the last change of attached
	confirmed  bool  // a leader has said that the owner has it
	released   int64 // Holder.now at which cooling began, if cooling
	cooling    bool  // the picker knows that it was released

	// doubtful: the lease is active, but the journal failed to write its release. The next
	// start may find that release, unless the journal has recovered before.
	doubtful bool
	// unwritten: the lease was released, but the journal may still have the bind.
	unwritten bool

	// request is the id of the BindLease, as the journal has it. answered: the state has
	// replied to it, so the next proposal needs another id.
	request  ipam.RequestID
	answered bool

	op       chan struct{} // of the Bind or Release that is working on it; closed at its end
	binding  bool          // that is a Bind: the owner does not have it yet
	before   *lease        // while binding: the released lease of the address that it replaces
	proposal *proposal     // the proposal about it whose outcome is not known yet
}

// view returns the lease as callers see it.
func (h *Holder) view(l *lease) Lease {
	return Lease{
		Addr: l.addr, Network: h.fence.Subnet.Network, Owner: l.owner, Attached: l.attached, Static: l.static,
		Hostname: l.hostname, Provisional: !l.confirmed, Since: l.since,
	}
}

// record returns the lease as the journal keeps it.
func (l *lease) record(op journal.Op, f ipam.Fence) journal.Record {
	r := journal.Record{
		Op: op, Addr: l.addr, Owner: l.owner, Static: l.static, Hostname: l.hostname,
		Subnet: f.Subnet, Epoch: f.Epoch, Since: l.since.UnixNano(), Request: l.request,
	}
	if op == journal.OpRelease && l.confirmed {
		r.Request = ipam.RequestID{} // nothing left to resolve
	}
	return r
}

// fromRecord is the inverse of record.
func fromRecord(r journal.Record) *lease {
	return &lease{
		addr: r.Addr, owner: r.Owner, static: r.Static, hostname: r.Hostname,
		since: time.Unix(0, r.Since), active: r.Op == journal.OpBind, request: r.Request,
	}
}

func (l *lease) bindCommand(f ipam.Fence) ipam.Command {
	return ipam.BindLease{Fence: f, Addr: l.addr, Owner: l.owner, Static: l.static, Hostname: l.hostname}
}

// proposal is an envelope whose outcome is not known yet. The holder proposes the same
// envelope, with its id, until there is an answer.
type proposal struct {
	env      ipam.Envelope
	leases   []*lease   // whose addresses it is about; lease.proposal is this proposal
	binds    []binding  // those that it binds
	reserves netip.Addr // the address that it reserves, or zero
}

// claims reports whether the proposal may bind or reserve the address.
func (f *proposal) claims(a netip.Addr) bool {
	return f.reserves.IsValid() || slices.ContainsFunc(f.binds, func(b binding) bool { return b.lease.addr == a })
}

// inheritProposal makes a new lease wait for the unresolved proposal of the lease that it replaces, so that the replica
// gets the two binds in order. The new lease is provisional until then.
//
// A restart forgets the earlier bind, because the journal keeps one record for each address. If that bind is committed
// afterwards, either the state refuses it because the address is taken, or the next Round releases the previous
// owner's lease.
func (l *lease) inheritProposal() {
	if l.before == nil || l.before.proposal == nil {
		return
	}
	l.proposal = l.before.proposal
	l.proposal.leases = append(l.proposal.leases, l)
}

// binding is a lease that an envelope binds, and the number of the command that does. The
// commands before it release what is in the way; a refusal of those means nothing.
type binding struct {
	lease *lease
	at    int
}
