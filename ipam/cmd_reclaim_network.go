package ipam

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"

	"stellar.io/stellar/ipam/ipampb"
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
	Holders    []Fence      `json:"holders"` // of its subnets, by address; at most MaxNodes
	Added      PrefixList   `json:"added,omitempty"`
	Project    Project      `json:"project,omitzero"`
}

// Held returns the network as a node that holds a subnet of it reports it.
func (n Network) Held(a Access, created Revision, holders ...Fence) HeldNetwork {
	return HeldNetwork{
		Name: n.Name, ID: n.ID, Prefix: n.Prefix, SubnetBits: n.SubnetBits, Added: n.Added, Project: n.Project,
		Internal: a.Internal, Namespaces: a.Namespaces, Created: created, Holders: holders,
	}
}

func (h HeldNetwork) network() Network {
	return Network{Name: h.Name, ID: h.ID, Prefix: h.Prefix, SubnetBits: h.SubnetBits, Added: h.Added, Project: h.Project}
}

// Conflicts reports whether the two networks cannot be in one state.
func (n Network) Conflicts(o Network) bool {
	return n.Name == o.Name || n.ID == o.ID || n.overlaps(o)
}

// Same reports whether the two are one network, whatever has changed since its creation.
func (n Network) Same(o Network) bool {
	n.NextSubnet, n.Added, n.Project.Gateway, n.Project.IPRange = o.NextSubnet, o.Added, o.Project.Gateway, o.Project.IPRange
	return n == o
}

// Lost reports whether a network of an earlier generation is missing, or lacks prefixes, because the
// state is older than it, and not because it was removed or replaced since.
func (s *State) Lost(n Network, created Revision) bool {
	if removed := s.age(networkObject(n), false); n.First() || removed != (Revision{}) && !created.after(removed) {
		return false
	}
	for _, o := range s.networks.all() {
		// An ID is the index of the entry that created the network.
		order := created.Compare(s.Created(o))
		if o.Same(n) && order > 0 && o.extendedBy(n) != o {
			continue
		}
		if o.Conflicts(n) && (o.Same(n) || o.First() || order < 0 || order == 0 && n.ID <= o.ID) {
			return false
		}
	}
	return true
}

// extendedBy returns the network with those prefixes of o that it lacks and has room for.
func (n Network) extendedBy(o Network) Network {
	for _, p := range n.lacks(o) {
		if len(n.Prefixes()) < MaxPrefixes {
			n = n.with(p)
		}
	}
	return n
}

// ReclaimNetwork brings back a network that Node knows and a recovered state has lost (see
// State.Lost), with the subnets of all known members. The network gets no grants and AllowNone,
// and is marked as State.Reclaimed. Older networks with its name or addresses are removed: they
// had been, or it could not have been created. A network that has only lost prefixes gets them
// back and keeps its access. A network that is not lost changes nothing.
//
// It is refused with ErrStaleGeneration outside a reclaim, and with ErrPrefixInUse when a subnet
// of the first network or a reservation is in the way.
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
		// The attributes get no revision: those of any snapshot that has the network are newer.
		t.allowFrom.set(n.Name, AllowNone)
		t.putNetwork(n)
		t.touch(Access{Network: n.Name, Internal: c.Internal, Namespaces: c.Namespaces})
		t.changed(object{kindReclaimed, n.Name})
	}
	t.setRevision(networkObject(n), c.Created)
	for _, f := range c.Holders {
		if f.Subnet.Network == n.Name {
			ClaimHeld{f}.apply(t) // refused for a node that is not known yet, which claims for itself
		}
	}
	return Result{}
}

// reporter returns the member that reports something of an earlier generation during a reclaim.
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

func (c ReclaimNetwork) pb() (*ipampb.Command, error) {
	if c.SubnetBits < 0 || c.SubnetBits > 128 {
		return nil, fmt.Errorf("%w: subnet prefix /%d", ErrInvalid, c.SubnetBits)
	}
	m := &ipampb.ReclaimNetwork{
		Node: string(c.Node), Name: c.Name, Id: c.ID, Prefix: prefixToPB(c.Prefix), SubnetBits: uint32(c.SubnetBits),
		Internal: c.Internal, Namespaces: c.Namespaces, Created: revisionToPB(c.Created), Added: string(c.Added),
		Project: c.Project.Name, Fixed: c.Project.Fixed, Gateway: addrToPB(c.Project.Gateway), IpRange: prefixToPB(c.Project.IPRange),
	}
	for _, f := range c.Holders {
		m.Holders = append(m.Holders, fenceToPB(f))
	}
	return &ipampb.Command{Kind: &ipampb.Command_ReclaimNetwork{ReclaimNetwork: m}}, nil
}

func reclaimNetworkFromPB(m *ipampb.ReclaimNetwork) Command {
	c := ReclaimNetwork{NodeID(m.GetNode()), HeldNetwork{
		Name: m.GetName(), ID: m.GetId(), Prefix: prefixFromPB(m.GetPrefix()), SubnetBits: int(m.GetSubnetBits()),
		Internal: m.GetInternal(), Namespaces: m.GetNamespaces(), Created: revisionFromPB(m.GetCreated()), Added: PrefixList(m.GetAdded()),
		Project: Project{Name: m.GetProject(), Fixed: m.GetFixed(), Gateway: addrFromPB(m.GetGateway()), IPRange: prefixFromPB(m.GetIpRange())},
	}}
	for _, f := range m.GetHolders() {
		c.Holders = append(c.Holders, fenceFromPB(f))
	}
	return c
}

func revisionToPB(r Revision) *ipampb.Revision {
	return &ipampb.Revision{Generation: r.Generation, Index: r.Index}
}

func revisionFromPB(m *ipampb.Revision) Revision { return Revision{m.GetGeneration(), m.GetIndex()} }
