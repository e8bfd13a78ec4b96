package ipam

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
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
	// Docker makes each node keep a network of Docker for it. It also applies to an equal network that exists. It needs level 4.
	Docker bool
	// Discovery switches State.Discovery on, even if an identical network already exists. It needs level 5.
	Discovery bool
	// Exit sets State.Exit, even if an identical network already exists; empty: unchanged. It needs level 6.
	Exit string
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
	return errors.Join(c.AllowFrom.validate(), checkExitNode(c.Exit))
}

func (c CreateNetwork) apply(t *tx) Result {
	if t.cluster.ID == "" {
		return Result{Err: ErrNotInitialized}
	}
	if err := c.validate(); err != nil {
		return Result{Err: err}
	}
	exit := cmp.Or(c.Exit, t.Exit(c.Name))
	if err := refuseInternalExit(c.Name, c.Internal, exit); err != nil {
		return Result{Err: err}
	}
	if n, ok := t.networks.get(c.Name); ok {
		a := t.Access(c.Name)
		if n.Project.Name != "" {
			return Result{Err: fmt.Errorf("%s belongs to %s: %w", c.Name, n.Project.describe(), ErrNetworkExists)}
		}
		if n.Prefix == c.Prefix && n.SubnetBits == c.SubnetBits && a.Internal == c.Internal && a.Namespaces == c.Namespaces &&
			t.sameAllowFrom(c.Name, c.AllowFrom) {
			if c.Docker && !n.First() {
				t.setInDocker(c.Name, true)
			}
			if c.Discovery && t.setDiscovery(c.Name, true) {
				t.touch(a)
			}
			t.setExit(c.Name, exit)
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
	n := Network{Name: c.Name, Prefix: c.Prefix, SubnetBits: c.SubnetBits}
	members := t.members()
	if count := n.SubnetCount(); uint64(len(members)) > uint64(count) {
		return Result{Err: fmt.Errorf("%s has %d subnets of /%d for %d nodes: %w", c.Prefix, count, c.SubnetBits, len(members), ErrNoAvailableSubnets)}
	}
	t.addNetwork(n, Access{Internal: c.Internal, Namespaces: c.Namespaces}, c.AllowFrom)
	t.setInDocker(c.Name, c.Docker)
	t.setDiscovery(c.Name, c.Discovery)
	t.setExit(c.Name, exit)
	t.claimForAll(n)
	return Result{}
}

// addNetwork stores a new network under a new ID.
func (t *tx) addNetwork(n Network, a Access, sources AllowFrom) {
	n.ID, a.Network = t.newNetworkID(), n.Name
	t.putAllowFrom(n.Name, sources)
	t.putPrefixes(n)
	t.changed(object{kindInternal, n.Name})
	t.changed(object{kindNamespaces, n.Name})
	t.touch(a)
}

// newNetworkID returns a number that no network of this cluster has had before, as the index
// of an entry has not: what is still written of a removed network is never another's.
func (t *tx) newNetworkID() uint32 {
	// An entry that creates several networks also takes the indexes of the next entries.
	removed := map[string]bool{}
	for o := range t.tombstones.from(object{Kind: kindNetwork}) {
		if o.Kind != kindNetwork {
			break
		}
		_, id, _ := strings.Cut(o.ID, " ")
		removed[id] = true
	}
	for id := uint32(t.index); ; id++ {
		if _, taken := t.netNames[id]; !taken && !removed[strconv.FormatUint(uint64(id), 10)] && id > firstNetwork {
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
// is in the way. The networks named in except are not.
func (s *State) unclaimed(p netip.Prefix, except ...string) error {
	for _, o := range s.obstacles() {
		if o.prefix.Overlaps(p) && !slices.Contains(except, o.network) {
			return fmt.Errorf("%s: %s %s: %w", p, o.prefix, o.why, ErrPrefixInUse)
		}
	}
	if first := s.Default().Prefix; p.Overlaps(first) && p.Bits() <= first.Bits() {
		return fmt.Errorf("%s covers the cluster's whole range %s: %w", p, first, ErrPrefixInUse)
	}
	return nil
}

// obstacle is a block that a new network cannot have.
type obstacle struct {
	prefix  netip.Prefix
	why     string
	network string // whose prefix it is, if any
}

// obstacles are all blocks in use: those of the other networks, those of the first one that
// a node has or that are reserved, and the nodes' own addresses.
func (s *State) obstacles() (out []obstacle) {
	first := s.Default()
	for _, n := range s.networks.all() {
		for p := range n.prefixes() {
			if !n.First() {
				out = append(out, obstacle{p, "is network " + n.Name, n.Name})
			}
		}
	}
	for k, sub := range s.subnets.from(SubnetKey{Network: first.Name}) {
		if k.Network != first.Name {
			break
		}
		if sub.State != SubnetFree {
			n, _ := s.nodes.get(sub.Node)
			out = append(out, obstacle{prefix: k.Prefix, why: fmt.Sprintf("of network %s is %s by node %s", first.Name, sub.State, n.Name)})
		}
	}
	for _, r := range s.reservations.all() {
		if r.Network == first.Name && r.Kind == ReservedOperator {
			out = append(out, obstacle{prefix: r.Prefix, why: "is reserved: " + r.Reason})
		}
	}
	for id, n := range s.nodes.all() {
		if at, err := netip.ParseAddrPort(n.Address); err == nil {
			out = append(out, obstacle{prefix: addrPrefix(at.Addr().Unmap()), why: "is node " + n.Name})
		}
		if f, _ := s.facts.get(id); f.Link.IsValid() {
			out = append(out, obstacle{prefix: addrPrefix(f.Link), why: "is node " + n.Name})
		}
	}
	return out
}
