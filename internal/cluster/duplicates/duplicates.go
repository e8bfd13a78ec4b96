// Package duplicates detects two running copies of one node, such as a virtual machine and its clone, and fences the
// copy that has started later.
//
// Every handshake shows the peer's start value. A second value for one node usually means a restart, so the Detector
// greets both starts again, and acts only if both answer. A node that meets its own identity takes the same steps. The
// Detector sends nothing while each node has one value.
//
// The package runs in the agent. Start reading at duplicates.go.
package duplicates

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/ipam"
)

const (
	// maxStarts bounds the starts that are remembered for one node. The earliest sighting is dropped first.
	maxStarts = 4
	// firstRetry and lastRetry bound the pause between two comparisons of a node that still has several starts.
	firstRetry, lastRetry = time.Second, time.Minute
	// formerAddressTimeout bounds the call that RefuseAtStart makes to this node's former address.
	formerAddressTimeout = 2 * time.Second
)

// Detector watches the start values of this node and of its peers.
type Detector struct {
	member  *membership.Member
	self    ipam.NodeID
	wake    chan struct{}      // signalled when a node has a new start
	reports chan peer.Sighting // the sightings whose OlderCopy is set

	mu        sync.Mutex                      // guards what follows
	starts    map[ipam.NodeID][]peer.Sighting // in the order of their first sighting; without this agent's own start
	comparing map[ipam.NodeID]chan struct{}   // wakes the goroutine that runs resolve for a node
}

// New returns a Detector for m. It may be called before m is open.
func New(m *membership.Member) *Detector {
	return &Detector{
		member: m, self: m.Identity().ID, wake: make(chan struct{}, 1), reports: make(chan peer.Sighting, maxStarts),
		starts: map[ipam.NodeID][]peer.Sighting{}, comparing: map[ipam.NodeID]chan struct{}{},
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
	if s.Start.Value.IsZero() || s.Start.Value == d.member.Start().Value {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	starts := d.starts[s.Node]
	if i := slices.IndexFunc(starts, sameStart(s)); i >= 0 {
		starts[i] = s
		return
	}
	starts = append(starts, s)
	d.starts[s.Node] = starts[max(0, len(starts)-maxStarts):]
	chans.Notify(d.wake)
	chans.Notify(d.comparing[s.Node])
}

func sameStart(s peer.Sighting) func(peer.Sighting) bool {
	return func(other peer.Sighting) bool { return other.Start.Value == s.Start.Value }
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
			for id, newStart := range d.beginComparisons() {
				tasks.Go(func() { d.resolve(ctx, id, newStart) })
			}
		case report := <-d.reports:
			if d.trusts(report.Peer) {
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
