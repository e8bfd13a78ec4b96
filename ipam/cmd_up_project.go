package ipam

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
)

// UpProject atomically gives a node a subnet in each network of a compose project. It creates missing networks, updates
// changed networks, and recreates a network whose Subnet has changed. It is idempotent. It fails with:
//   - ErrProjectElsewhere if the project is up only on other nodes and Join is false;
//   - ErrNetworkExists if a network belongs to an operator, another project or another namespace;
//   - ErrNetworkInUse if a change would disturb containers or other nodes;
//   - ErrSubnetInUse if a fixed subnet is quarantined or belongs to another node;
//   - ErrInvalid if an internal network has an Exit;
//   - ErrPrefixInUse, ErrNoAvailableSubnets or ErrReclaiming, like CreateNetwork.
type UpProject struct {
	Node      NodeID
	Project   string
	Namespace string // the containerd namespace
	Join      bool
	// Outside allows new subnets outside the cluster's range. Only a server may propose that.
	Outside    bool
	Networks   []ProjectNetwork
	HostRanges []netip.Prefix // ranges to avoid when picking prefixes
	// Former maps network names to the node's previous subnets, which are reused if they are free. The field requires Level 4.
	Former map[string]netip.Prefix
	// Closed makes new networks start with AllowNone instead of AllowPrivate. The field requires Level 5.
	Closed bool
}

// initialAllowFrom returns the allowed sources of a network that c creates. It runs while a log entry is applied, so
// its results must never change. Agents choose the default by setting Closed.
func (c UpProject) initialAllowFrom(internal bool) AllowFrom {
	if internal || c.Closed {
		return AllowNone
	}
	return AllowPrivate
}

// closedProjectLevel is the Level that introduced UpProject.Closed.
const closedProjectLevel = 5

// projectStep is the change that UpProject plans for one network.
type projectStep struct {
	Network  // the network after the change
	internal bool
	create   bool // create the network, replacing any network with the same name
}

func (c UpProject) validate() error {
	if err := checkWord("containerd namespace", c.Namespace, maxNamespace); err != nil {
		return asInvalid(err)
	}
	if c.Namespace == AllNamespaces {
		return fmt.Errorf("%w: a project needs one containerd namespace, not %q", ErrInvalid, c.Namespace)
	}
	if len(c.HostRanges) > MaxHostRanges {
		return fmt.Errorf("%w: too many host ranges: %d (maximum %d)", ErrInvalid, len(c.HostRanges), MaxHostRanges)
	}
	for i, d := range c.Networks {
		n := d.network(c.Project)
		if err := CheckNewNetworkName(d.Name); err != nil {
			return err
		}
		if err := n.Project.validate(n); err != nil {
			return err
		}
		for _, o := range c.Networks[:i] {
			if o.Name == d.Name {
				return fmt.Errorf("%w: network %s is named twice", ErrInvalid, d.Name)
			}
			if o.Subnet.Overlaps(d.Subnet) {
				return fmt.Errorf("%w: subnet %s of network %s overlaps %s of network %s", ErrInvalid, d.Subnet, d.Name, o.Subnet, o.Name)
			}
		}
	}
	return checkProjectName(c.Project)
}

func (c UpProject) apply(t *tx) Result {
	steps, err := c.plan(t)
	if err != nil {
		return Result{Err: err}
	}
	hadDiscovery := map[string]bool{} // A recreated network keeps its discovery setting.
	for _, s := range steps {
		if _, exists := t.networks.get(s.Name); exists && s.create {
			hadDiscovery[s.Name] = t.Discovery(s.Name)
			RemoveNetwork{Name: s.Name}.apply(t)
		}
	}
	node, _ := t.nodes.get(c.Node)
	for _, s := range steps {
		switch was, _ := t.networks.get(s.Name); {
		case s.create:
			t.addNetwork(s.Network, Access{Internal: s.internal, Namespaces: c.Namespace}, c.initialAllowFrom(s.internal))
			t.setDiscovery(s.Name, hadDiscovery[s.Name])
		case s.Added != was.Added:
			t.putPrefixes(s.Network)
		case s.Network != was:
			t.putNetwork(s.Network)
		}
		if s.internal != t.Access(s.Name).Internal {
			change := SetNetwork{Name: s.Name, Internal: &s.internal}
			if s.internal {
				change.AllowFrom = AllowNone
			}
			change.apply(t)
		}
		t.claimFormer(SubnetKey{s.Name, c.Former[s.Name]}, node)
		if _, err := t.claim(s.Name, node); err != nil {
			return Result{Err: err} // This cannot happen, because plan has checked that a subnet is available.
		}
	}
	return Result{}
}

// claimFormer tries to give a node its previous subnet k again. It does nothing if k is no longer available, or if the
// node already has a subnet in k.Network.
func (t *tx) claimFormer(k SubnetKey, node Node) {
	n, _ := t.networks.get(k.Network)
	isSubnetOfNetwork := k.Prefix.Bits() == n.SubnetBits && k.Prefix == k.Prefix.Masked() && n.covers(k.Prefix)
	if _, held := t.SubnetIn(k.Network, node.ID); held || !isSubnetOfNetwork {
		return
	}
	sub, known := t.subnets.get(k)
	if _, blocked := t.blocked(n, k, nil); !blocked && (!known || sub.State == SubnetFree) {
		t.handOut(k, node)
	}
}

// Check returns the error with which the command would be refused in s. It does not change s.
func (c UpProject) Check(s *State) error {
	_, err := c.plan(&tx{State: s, level: Level})
	return err
}

// plan validates the command and computes a step for each network, without changing the state.
func (c UpProject) plan(t *tx) (steps []projectStep, err error) {
	if err := c.validate(); err != nil {
		return nil, err
	}
	if _, err := t.member(c.Node); err != nil {
		return nil, err
	}
	ofProject := func(n Network) bool { return n.Project.Name == c.Project }
	if !c.Join && !slices.ContainsFunc(t.projectNetworksOf(c.Node), ofProject) {
		networks := slices.DeleteFunc(t.others(), func(n Network) bool { return !ofProject(n) })
		switch others := t.otherHolders(c.Node, networks...); {
		case others == "":
		case isPlaceholder(c.Project):
			return nil, refusal(ErrProjectElsewhere, "network %s is already in use on %s", networks[0].Name, others)
		default:
			return nil, fmt.Errorf("%w: %s is up on %s", ErrProjectElsewhere, c.Project, others)
		}
	}
	var replaced []string
	taken := slices.Clone(c.HostRanges)
	for _, d := range c.Networks {
		if err := refuseInternalExit(d.Name, d.Internal, t.Exit(d.Name)); err != nil {
			return nil, err
		}
		s, err := c.compare(t, d)
		if err != nil {
			return nil, err
		}
		steps, taken = append(steps, s), append(taken, d.Subnet)
		if s.create {
			replaced = append(replaced, s.Name)
		}
	}
	for i, s := range steps {
		if steps[i].Network, err = c.ensureRoom(t, s, taken, replaced); err != nil {
			return nil, err
		}
		taken = append(taken, steps[i].Prefixes()...)
	}
	return steps, nil
}

// compare decides between creating, keeping and changing one network.
func (c UpProject) compare(t *tx, d ProjectNetwork) (projectStep, error) {
	step := projectStep{Network: d.network(c.Project), internal: d.Internal, create: true}
	n, exists := t.networks.get(d.Name)
	if !exists {
		return step, nil
	}
	a := t.Access(d.Name)
	_, hasSubnet := t.SubnetIn(d.Name, c.Node)
	others, was := t.otherHolders(c.Node, n), n.Definition(a)
	subnets := t.subnetsIn(n)
	quarantined := slices.IndexFunc(subnets, func(sub Subnet) bool { return sub.State == Quarantined })
	switch changed := was.Subnet != d.Subnet; {
	case n.Project.Name == "":
		return step, fmt.Errorf("%w: %s was created by an operator", ErrNetworkExists, d.Name)
	case n.Project.Name != c.Project:
		return step, fmt.Errorf("%w: %s belongs to %s", ErrNetworkExists, d.Name, n.Project.describe())
	case !a.Admits(c.Namespace):
		return step, fmt.Errorf("%w: %s belongs to containerd namespace %s", ErrNetworkExists, d.Name, a.Namespaces)
	case n.Project.Fixed && others != "":
		return step, fmt.Errorf("%w: network %s has the fixed subnet %s, which belongs only to %s", ErrSubnetInUse, d.Name, n.Prefix, others)
	case quarantined >= 0 && (n.Project.Fixed || changed):
		return step, fmt.Errorf("%w: %s of network %s is quarantined until `stellar ipam release %[2]s`", ErrSubnetInUse, subnets[quarantined].Prefix, d.Name)
	case changed && others != "":
		return step, refusal(ErrNetworkInUse, "the subnet of network %s cannot change while it is up on %s", d.Name, others)
	case changed && t.leased(n):
		return step, refusal(ErrNetworkInUse, "the subnet of network %s cannot change while containers are in it", d.Name)
	case changed:
		return step, nil
	}
	differsFromOtherNodes := d.Internal != was.Internal && others != ""
	if differsFromOtherNodes && (was.Internal || !hasSubnet) {
		// An outdated compose file on one node must not open an internal network.
		return step, refusal(ErrNetworkInUse, "network %s has internal: %t on %s", d.Name, was.Internal, others)
	}
	n.Project = step.Project
	return projectStep{Network: n, internal: d.Internal}, nil
}

// ensureRoom checks that the planned network s.Network has room for a subnet for c.Node. It returns that network, with
// a newly chosen prefix if one is needed. It does not change the state.
func (c UpProject) ensureRoom(t *tx, s projectStep, taken []netip.Prefix, replaced []string) (n Network, err error) {
	n = s.Network
	switch _, hasSubnet := t.SubnetIn(n.Name, c.Node); {
	case !s.create && hasSubnet:
	case !s.create:
		n, _, err = t.pickSubnet(n, taken)
	case t.cluster.Reclaim:
		err = fmt.Errorf("generation %d: %w", t.cluster.Generation, ErrReclaiming)
	case !n.Project.Fixed:
		n.Prefix, n.SubnetBits, err = t.freeProjectPrefix(c.Former[n.Name], taken)
	case !c.Outside && !t.Default().Prefix.Overlaps(n.Prefix):
		err = fmt.Errorf("%w: subnet %s of network %s is outside the cluster's range %s", ErrInvalid, n.Prefix, n.Name, t.Default().Prefix)
	default:
		if err = t.unclaimed(n.Prefix, replaced...); err != nil {
			err = fmt.Errorf("network %s: subnet %w", n.Name, err)
		}
	}
	return n, err
}

func (c UpProject) names() (names []string) {
	for _, d := range c.Networks {
		names = append(names, d.Name)
	}
	return names
}

func (c UpProject) checkSizes() error {
	return errors.Join(checkProjectSizes(c.Node, c.Project, c.names()), checkSize("containerd namespace", c.Namespace, maxNamespace))
}

// joins returns how many networks the command would create, and how many the node would newly join.
func (c UpProject) joins(s *State) (created, joined int) {
	for _, d := range c.Networks {
		if _, exists := s.networks.get(d.Name); !exists {
			created++
		}
		if _, hasSubnet := s.SubnetIn(d.Name, c.Node); !hasSubnet {
			joined++
		}
	}
	return created, joined
}

func (c UpProject) growth(s *State) []growth {
	created, joined := c.joins(s)
	return []growth{{networkLimit, created}, {subnetLimit, joined}}
}
