// Package duplicates detects two running copies of one node, such as a virtual machine and its clone, and fences the
// copy that has started later.
//
// Every handshake shows the peer's start value. Two values of one node that alternate, as in A, B, A, B, prove two running
// copies. A second value usually means a restart, so the Detector greets both starts again, and then only one answers.
// Copies at one IP address never answer at the same time; their values alternate as the peers' ARP entries change.
//
// A node that meets its own identity takes the same steps. The Detector sends nothing while each node has one value.
//
// The package runs in the agent. Start reading at duplicates.go.
package duplicates

import (
	"context"
	"net/netip"
	"strings"
	"sync"
	"time"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/linux/lan"
	"stellar.io/stellar/ipam"
)

const (
	// firstRetry and lastRetry bound the pause between two comparisons of a node that still has several starts.
	firstRetry, lastRetry = time.Second, time.Minute
	// maxSlowDials bounds the addresses whose next hops wait for a probe.
	maxSlowDials = 16
	// formerAddressTimeout bounds the call that RefuseAtStart makes to this node's former address.
	formerAddressTimeout = 2 * time.Second
)

// Detector watches the start values of this node and of its peers.
type Detector struct {
	member  *membership.Member
	self    ipam.NodeID
	wake    chan struct{}      // signalled when a node becomes pending
	reports chan peer.Sighting // the sightings whose OlderCopy is set
	slow    chan netip.Addr    // the addresses that have not answered a dial

	mu        sync.Mutex // guards what follows, and the histories' content
	histories map[ipam.NodeID]*history
	pending   map[ipam.NodeID]bool          // the nodes of which a start has appeared since their last comparison
	comparing map[ipam.NodeID]chan struct{} // wakes the goroutine that runs resolve for a node
}

// New returns a Detector for m. It may be called before m is open.
func New(m *membership.Member) *Detector {
	return &Detector{
		member: m, self: m.Identity().ID, wake: make(chan struct{}, 1), reports: make(chan peer.Sighting, maxStarts),
		slow:      make(chan netip.Addr, maxSlowDials),
		histories: map[ipam.NodeID]*history{}, pending: map[ipam.NodeID]bool{}, comparing: map[ipam.NodeID]chan struct{}{},
	}
}

// RefuseAtStart fences this node if its address has changed and another machine answers with its identity at the former
// address. Call it after the store opens and before Raft runs, so that such a copy never votes. The other machine needs
// no start value, so it may run any release.
func (d *Detector) RefuseAtStart(ctx context.Context) error {
	before, _ := d.member.Remembered()
	sameAddress := before.Address == d.member.Advertised().String() || before.Address == d.member.ListenAddress().String()
	if before.Address == "" || sameAddress || d.member.Port == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, formerAddressTimeout)
	defer cancel()
	if err := d.member.Port.Reaches(ctx, d.self, before.Address); err != nil {
		d.member.Logger().Info("this node's address has changed", "was", before.Address, "is", d.member.Advertised())
		return nil
	}
	return d.fence(before.Address)
}

// Observe implements peer.Config.OnSighting.
func (d *Detector) Observe(s peer.Sighting) {
	if len(s.OlderCopy) > 0 {
		select {
		case d.reports <- s:
		default: // The reporting node repeats its report while both copies answer.
		}
	}
	if s.Start.Value.IsZero() || d.isOwn(s) {
		return
	}
	d.record(s)
	if s.Node == d.self {
		d.record(d.member.Port.OwnSighting()) // This agent runs between any two sightings of its copy.
	}
}

// ObserveSlowDial implements peer.Config.OnSlowDial. The answer may have gone to a copy at this node's IP address, so Run
// sends the next hop an ARP request, which directs its answers to this machine again. The copies then alternate within
// seconds, and the remaining copy is reachable soon after the fence.
func (d *Detector) ObserveSlowDial(addr netip.Addr) {
	select {
	case d.slow <- addr:
	default: // The next dial is slow too.
	}
}

func (d *Detector) isOwn(s peer.Sighting) bool { return s.Start.Value == d.member.Start().Value }

// record adds a sighting to its node's history, and requests a comparison if one of several starts has appeared.
func (d *Detector) record(s peer.Sighting) {
	d.mu.Lock()
	defer d.mu.Unlock()
	h := d.histories[s.Node]
	if h == nil {
		h = &history{}
		d.histories[s.Node] = h
	}
	appeared := h.add(s)
	if appeared && len(h.starts) > 1 {
		d.pending[s.Node] = true
		chans.Notify(d.wake)
		chans.Notify(d.comparing[s.Node])
	}
}

// Run compares the starts of each node that has several, until ctx ends. If this node is the later copy, Run returns an
// error that matches membership.ErrDuplicate. The member must have a port.
func (d *Detector) Run(ctx context.Context) error {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-d.wake:
			for id, appeared := range d.beginComparisons() {
				tasks.Go(func() { d.resolve(ctx, id, appeared) })
			}
		case addr := <-d.slow:
			if err := lan.ProbeNextHop(addr); err != nil {
				d.member.Logger().Debug("cannot probe the next hop of a silent peer", "err", err)
			}
		case report := <-d.reports:
			if report.CopyProven || d.trusts(report.Peer) {
				return d.fence(describe(report.OlderCopy))
			}
			for _, at := range report.OlderCopy {
				// If a copy answers, the handshake leads to Observe, and this node compares the two starts itself.
				_ = d.member.Port.Reaches(ctx, d.self, at.String())
			}
		}
	}
}

// trusts reports whether a peer's word is enough to fence this node. A worker's is not, because a worker that was taken
// over could then stop every node.
func (d *Detector) trusts(reporter peer.Peer) bool {
	record := d.member.Node(reporter.Node)
	isControlNode := reporter.Role == ipam.RoleServer && record.Role == ipam.RoleServer && !record.Removed
	return isControlNode || reporter.Node == d.self
}

func (d *Detector) fence(there string) error {
	return d.member.FenceDuplicate(membership.Duplicate{Here: describe(d.member.Port.OwnSighting().Addresses), There: there})
}

// describe lists one machine's addresses for a message.
func describe(addresses []netip.AddrPort) string {
	var texts []string
	for _, at := range addresses {
		texts = append(texts, at.String())
	}
	if len(texts) < 2 {
		return strings.Join(texts, "")
	}
	return texts[0] + " (also " + strings.Join(texts[1:], ", ") + ")"
}
