package ipam

import (
	"fmt"
	"net/netip"

	"stellar.io/stellar/ipam/ipampb"
)

// CreateNetwork adds a network, and gives a subnet of it to each member that holds one of
// the first network. The same network again changes nothing. It is refused with
// ErrNetworkExists when another one has the name, ErrPrefixInUse when some of the prefix is
// somebody's, ErrNoAvailableSubnets when there are more members than subnets, and
// ErrReclaiming.
type CreateNetwork struct {
	Name       string
	Prefix     netip.Prefix
	SubnetBits int
	Internal   bool
	Namespaces string    // as in Access
	AllowFrom  AllowFrom // empty: not set, which allows any source
}

func (c CreateNetwork) validate() error {
	if err := checkNetworkName(c.Name); err != nil {
		return err
	}
	if err := checkNamespaces(c.Namespaces); err != nil {
		return err
	}
	if err := ValidatePlan(c.Prefix, c.SubnetBits); err != nil {
		return err
	}
	return c.AllowFrom.validate()
}

func (c CreateNetwork) apply(t *tx) Result {
	if t.cluster.ID == "" {
		return Result{Err: ErrNotInitialized}
	}
	if err := c.validate(); err != nil {
		return Result{Err: err}
	}
	if n, ok := t.networks.get(c.Name); ok {
		a := t.Access(c.Name)
		if n.Prefix == c.Prefix && n.SubnetBits == c.SubnetBits && a.Internal == c.Internal && a.Namespaces == c.Namespaces &&
			t.sameAllowFrom(c.Name, c.AllowFrom) {
			return Result{}
		}
		return Result{Err: fmt.Errorf("%s has %s: %w", c.Name, n.Prefix, ErrNetworkExists)}
	}
	if t.cluster.Reclaim {
		return Result{Err: fmt.Errorf("generation %d: %w", t.cluster.Generation, ErrReclaiming)}
	}
	if err := t.unclaimed(c.Prefix); err != nil {
		return Result{Err: err}
	}
	n := Network{Name: c.Name, ID: t.newNetworkID(), Prefix: c.Prefix, SubnetBits: c.SubnetBits}
	members := t.members()
	if count := n.SubnetCount(); uint64(len(members)) > uint64(count) {
		return Result{Err: fmt.Errorf("%s has %d subnets of /%d for %d nodes: %w", c.Prefix, count, c.SubnetBits, len(members), ErrNoAvailableSubnets)}
	}
	t.putAllowFrom(c.Name, c.AllowFrom)
	t.putNetwork(n)
	t.changed(networkObject(n))
	t.changed(object{kindInternal, c.Name})
	t.changed(object{kindNamespaces, c.Name})
	t.touch(Access{Network: c.Name, Internal: c.Internal, Namespaces: c.Namespaces})
	for i, m := range members {
		t.handOut(n.Subnet(uint32(i)), m)
	}
	return Result{}
}

// newNetworkID returns a number that no network of this cluster has had before, as the index
// of an entry has not: what is still written of a removed network is never another's.
func (t *tx) newNetworkID() uint32 {
	for id := uint32(t.index); ; id++ {
		if _, taken := t.netNames[id]; !taken && id > firstNetwork {
			return id
		}
	}
}

// members returns those that hold a subnet of the first network.
func (t *tx) members() []Node {
	var out []Node
	first := t.Default().Name
	for id, n := range t.nodes.all() {
		if _, holds := t.SubnetIn(first, id); holds {
			out = append(out, n)
		}
	}
	return out
}

// handOutOthers gives a member a subnet of each network besides the first in which it has
// none. A network that is full is passed over: the node takes part in the others.
func (t *tx) handOutOthers(node Node) {
	for _, n := range t.others() {
		if _, has := t.SubnetIn(n.Name, node.ID); has {
			continue
		}
		if key, err := t.nextSubnet(n, nil); err == nil {
			t.handOut(key, node)
		}
	}
}

// others collects the networks besides the first, so that they may change.
func (t *tx) others() (out []Network) {
	for _, n := range t.networks.all() {
		if !n.First() {
			out = append(out, n)
		}
	}
	return out
}

// unclaimed returns nil for a prefix that a new network may have, else ErrPrefixInUse and who
// is in the way.
func (s *State) unclaimed(p netip.Prefix) error {
	for _, o := range s.obstacles() {
		if o.prefix.Overlaps(p) {
			return fmt.Errorf("%s: %s %s: %w", p, o.prefix, o.why, ErrPrefixInUse)
		}
	}
	if first := s.Default().Prefix; p.Overlaps(first) && p.Bits() <= first.Bits() {
		return fmt.Errorf("%s: it holds all of the cluster's own network, %s: %w", p, first, ErrPrefixInUse)
	}
	return nil
}

// obstacle is a block that a new network cannot have.
type obstacle struct {
	prefix netip.Prefix
	why    string
}

// obstacles are all blocks in use: those of the other networks, those of the first one that
// a node has or that are reserved, and the nodes' own addresses.
func (s *State) obstacles() (out []obstacle) {
	first := s.Default()
	for _, n := range s.networks.all() {
		if !n.First() {
			out = append(out, obstacle{n.Prefix, "is network " + n.Name})
		}
	}
	for k, sub := range s.subnets.from(SubnetKey{Network: first.Name}) {
		if k.Network != first.Name {
			break
		}
		if sub.State != SubnetFree {
			n, _ := s.nodes.get(sub.Node)
			out = append(out, obstacle{k.Prefix, fmt.Sprintf("of network %s is %s by node %s", first.Name, sub.State, n.Name)})
		}
	}
	for _, r := range s.reservations.all() {
		if r.Network == first.Name && r.Kind == ReservedOperator {
			out = append(out, obstacle{r.Prefix, "is reserved: " + r.Reason})
		}
	}
	for id, n := range s.nodes.all() {
		if at, err := netip.ParseAddrPort(n.Address); err == nil {
			out = append(out, obstacle{addrPrefix(at.Addr().Unmap()), "is node " + n.Name})
		}
		if f, _ := s.facts.get(id); f.Link.IsValid() {
			out = append(out, obstacle{addrPrefix(f.Link), "is node " + n.Name})
		}
	}
	return out
}

func (c CreateNetwork) pb() (*ipampb.Command, error) {
	if c.SubnetBits < 0 || c.SubnetBits > 128 {
		return nil, fmt.Errorf("%w: subnet prefix /%d", ErrInvalid, c.SubnetBits)
	}
	return &ipampb.Command{Kind: &ipampb.Command_CreateNetwork{CreateNetwork: &ipampb.CreateNetwork{
		Name: c.Name, Prefix: prefixToPB(c.Prefix), SubnetBits: uint32(c.SubnetBits), Internal: c.Internal, Namespaces: c.Namespaces,
		AllowFrom: string(c.AllowFrom),
	}}}, nil
}

func createNetworkFromPB(m *ipampb.CreateNetwork) Command {
	return CreateNetwork{
		Name: m.GetName(), Prefix: prefixFromPB(m.GetPrefix()), SubnetBits: int(m.GetSubnetBits()),
		Internal: m.GetInternal(), Namespaces: m.GetNamespaces(), AllowFrom: AllowFrom(m.GetAllowFrom()),
	}
}
