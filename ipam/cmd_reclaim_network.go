package ipam

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
)

// HeldNetwork is a network as a node knew it before a recovery.
type HeldNetwork struct {
	Name       string       `json:"name"`
	ID         uint32       `json:"id"`
	Prefix     netip.Prefix `json:"prefix"`
	SubnetBits int          `json:"subnetBits"`
	Internal   bool         `json:"internal,omitempty"`
	Namespaces string       `json:"namespaces"`
	Created    Revision     `json:"created"`
	Holders    []Fence      `json:"holders"` // the holders of the subnets, sorted by address; at most MaxNodes
	Added      PrefixList   `json:"added,omitempty"`
	Project    Project      `json:"project,omitzero"`
}

// Held bundles n with its access settings, its revision and its subnet holders into a HeldNetwork. A node saves this
// value so that it can restore the network if a recovery loses it.
func (n Network) Held(a Access, created Revision, holders ...Fence) HeldNetwork {
	return HeldNetwork{
		Name: n.Name, ID: n.ID, Prefix: n.Prefix, SubnetBits: n.SubnetBits, Added: n.Added, Project: n.Project,
		Internal: a.Internal, Namespaces: a.Namespaces, Created: created, Holders: holders,
	}
}

func (h HeldNetwork) network() Network {
	return Network{Name: h.Name, ID: h.ID, Prefix: h.Prefix, SubnetBits: h.SubnetBits, Added: h.Added, Project: h.Project}
}

// Conflicts reports whether two networks have the same name, the same ID or overlapping addresses.
func (n Network) Conflicts(o Network) bool {
	return n.Name == o.Name || n.ID == o.ID || n.overlaps(o)
}

// Same reports whether n and o are the same network. It ignores the fields that can change after creation.
func (n Network) Same(o Network) bool {
	n.NextSubnet, n.Added, n.Project.Gateway, n.Project.IPRange = o.NextSubnet, o.Added, o.Project.Gateway, o.Project.IPRange
	return n == o
}

// Lost reports whether network n, or one of its prefixes, is missing because the cluster was recovered from an older
// state. The created argument is n's revision; see State.Created. A network that was deliberately removed or replaced
// after that revision is not lost.
func (s *State) Lost(n Network, created Revision) bool {
	if removed := s.age(networkObject(n), false); n.First() || removed != (Revision{}) && !created.after(removed) {
		return false
	}
	for _, o := range s.networks.all() {
		// If the revisions are equal, the higher ID is newer, because an ID is the log index at which the network was created.
		order := created.Compare(s.Created(o))
		if o.Same(n) && order > 0 && o.extendedBy(n) != o {
			continue
		}
		superseded := order < 0 || order == 0 && n.ID <= o.ID
		existingWins := o.Same(n) || o.First() || superseded
		if o.Conflicts(n) && existingWins {
			return false
		}
	}
	return true
}

// extendedBy returns a copy of n with the missing prefixes of o added, up to MaxPrefixes.
func (n Network) extendedBy(o Network) Network {
	for _, p := range n.lacks(o) {
		if len(n.Prefixes()) < MaxPrefixes {
			n = n.with(p)
		}
	}
	return n
}

// ReclaimNetwork restores a network that was lost in a recovery (see State.Lost), together with the subnets of all
// known members. The restored network has no grants, has AllowNone, and is marked as State.Reclaimed. If only prefixes
// were lost, the command restores them and leaves the access settings alone. If nothing was lost, it has no effect.
//
// The recovered state may contain an older network with the same name or addresses. The two cannot have existed at
// once, so the older one had been deleted, and the recovery brought it back. The command deletes it again.
//
// It fails with ErrStaleGeneration outside the reclaim phase of a recovery. It fails with ErrPrefixInUse if the
// addresses overlap a reservation or a subnet of the default network.
type ReclaimNetwork struct {
	Node NodeID
	HeldNetwork
}

func (c ReclaimNetwork) validate() error {
	if c.ID <= firstNetwork || len(c.Holders) > MaxNodes {
		return fmt.Errorf("%w: network number %d with %d subnets", ErrInvalid, c.ID, len(c.Holders))
	}
	return cmp.Or(checkNetworkName(c.Name), checkNamespaces(c.Namespaces), c.network().validate())
}

func (c ReclaimNetwork) apply(t *tx) Result {
	if err := c.validate(); err != nil {
		return Result{Err: err}
	}
	if _, err := t.reporter(c.Node, c.Created); err != nil {
		return Result{Err: err}
	}
	n := c.network()
	if !t.Lost(n, c.Created) {
		return Result{}
	}
	var replaced []string
	for _, o := range t.others() {
		if o.Conflicts(n) {
			replaced = append(replaced, o.Name)
		}
	}
	known, _ := t.networks.get(n.Name)
	for _, p := range n.Prefixes() {
		if known.Same(n) && known.covers(p) {
			continue
		}
		if err := t.unclaimed(p, replaced...); err != nil {
			return Result{Err: err}
		}
	}
	for _, name := range replaced {
		if name != n.Name || !known.Same(n) {
			RemoveNetwork{Name: name, Force: true}.apply(t)
		}
	}
	if known.Same(n) {
		t.putNetwork(known.extendedBy(n))
	} else {
		// Store the attributes without a revision. If a snapshot with this network is restored later, the snapshot's
		// attributes then take precedence.
		t.allowFrom.set(n.Name, AllowNone)
		t.putNetwork(n)
		t.touch(Access{Network: n.Name, Internal: c.Internal, Namespaces: c.Namespaces})
		t.changed(object{kindReclaimed, n.Name})
	}
	t.setRevision(networkObject(n), c.Created)
	for _, f := range c.Holders {
		if f.Subnet.Network == n.Name {
			ClaimHeld{f}.apply(t) // This fails for a node that is not known yet. That node claims its subnet later.
		}
	}
	return Result{}
}

// reporter returns the member with this ID, after checking that it may report a change that a recovery has lost. The
// second argument is the revision of that change.
//
// Each recovery increases the cluster's generation and starts the reclaim phase, in which nodes report what they
// remember. A report is valid only during that phase, and only for a change from an earlier generation.
func (t *tx) reporter(id NodeID, seen Revision) (Node, error) {
	n, err := t.member(id)
	switch {
	case err != nil:
		return n, err
	case !t.cluster.Reclaim:
		return n, fmt.Errorf("the reclaim of generation %d has ended: %w", t.cluster.Generation, ErrStaleGeneration)
	case seen.Generation >= t.cluster.Generation || seen.Generation == 0 && seen.Index != 0:
		return n, fmt.Errorf("report of generation %d, present is %d: %w", seen.Generation, t.cluster.Generation, ErrStaleGeneration)
	}
	return n, nil
}

func (c ReclaimNetwork) checkSizes() error {
	for _, f := range c.Holders {
		if err := f.checkSizes(); err != nil {
			return err
		}
	}
	return errors.Join(checkNodeSize(c.Node), checkNetworkSize(c.Name), checkSize("list of namespaces", c.Namespaces, maxNamespaces),
		checkSize("list of prefixes", string(c.Added), maxPrefixListText), checkSize("project name", c.Project.Name, maxText))
}

func (c ReclaimNetwork) growth(s *State) []growth {
	if _, exists := s.networks.get(c.Name); exists {
		return nil
	}
	return []growth{{networkLimit, 1}, {subnetLimit, len(c.Holders)}}
}
