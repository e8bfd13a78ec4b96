package networks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/internal/base/ula"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/network/dockernet"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/ipam"
)

// Members is the replicated state, and the way to the other nodes.
type Members interface {
	membership.Peers
	View(func(*ipam.State))
	Propose(ctx context.Context, c ipam.Command, more ...ipam.Command) error
	// RangesInUse are the blocks that the members' hosts use, with the name of one of them.
	RangesInUse(ctx context.Context) map[netip.Prefix]string
}

// Parts are what a node has that holds its subnet.
type Parts struct {
	Members
	Manager *Manager
	// DockerEndpoints waits until the agent has handled the queued Docker containers, and returns their endpoints.
	DockerEndpoints func(context.Context) ([]DockerEndpoint, error)
	// ListeningOnLease returns the names of the containers that have a server on their Stellar address, and are in a
	// network only through a connected Docker network. It may be nil.
	ListeningOnLease func(network string) []string
	// AwaitExits waits until this node has applied the exits of the state at index. It may be nil.
	AwaitExits func(ctx context.Context, index uint64) error
	// ExitProblem describes why a network's traffic on this node is blocked, or bypasses the network's exit. It returns ""
	// if neither is the case. It may be nil.
	ExitProblem func(network string) string
}

// Backend implements server.Networks.
type Backend struct {
	ID ipam.NodeID // this node's
	// Parts says what is missing before there are any.
	Parts func() (*Parts, error)
	// Docker works without Parts, so that a node which has left its cluster can revert its Docker networks.
	Docker *dockernet.Keeper
	// DiscoverySocket describes this node's socket for a network with discovery.
	DiscoverySocket func(ctx context.Context, network string) *api.DiscoverySocket

	creating   sync.Mutex // held from the choice of a prefix until its network exists
	resizing   sync.Mutex // held while resize takes a snapshot, because a view excludes no other view
	connecting sync.Mutex // serializes ConnectDocker and DisconnectDocker
}

var _ server.Networks = (*Backend)(nil)

const (
	// defaultSubnetBits is the subnet of a node in a network that is not asked for another: 61
	// containers.
	defaultSubnetBits = 26
	// dockerSubnetBits is the same with Docker, which gets half of it: 127 containers.
	dockerSubnetBits = 24
	// defaultNamespace is where ctr and nerdctl keep containers that are not asked for another.
	defaultNamespace = "default"
	// maxPlacements bounds how often a prefix is chosen for one new network.
	maxPlacements = 32
	// followWait is how long a change waits for the nodes that answer to follow it.
	followWait = 2 * time.Second
	// lookWait is how long one may take that is only asked whether it does.
	lookWait = 500 * time.Millisecond
)

// CreateNetwork implements server.Networks.
func (b *Backend) CreateNetwork(ctx context.Context, s api.NetworkSpec) (api.NetworkDetail, error) {
	p, err := b.Parts()
	if err != nil {
		return api.NetworkDetail{}, err
	}
	if n := p.Manager.latest().network(s.Name); s.Docker && n.Project.Name == standaloneProject(s.Name) {
		return b.joinStandalone(ctx, p, n, s)
	}
	c := ipam.CreateNetwork{Name: s.Name, Prefix: s.Subnet, SubnetBits: s.SubnetPrefix, Internal: s.Internal, Namespaces: ipam.JoinNamespaces(s.Namespaces), AllowFrom: s.AllowFrom, Docker: s.Docker}
	c.Discovery, c.Exit = s.Discovery, s.Exit
	if len(s.Namespaces) == 0 {
		c.Namespaces = ipam.JoinNamespaces([]string{defaultNamespace, dockerstate.Namespace})
		p.View(func(s *ipam.State) {
			if s.Access(c.Name).Namespaces == defaultNamespace { // the default of earlier releases
				c.Namespaces = defaultNamespace
			}
		})
	}
	exitNotices, err := p.reviewExit(s.Name, s.Exit)
	if err != nil {
		return api.NetworkDetail{}, err
	}
	if s.Exit == "" {
		exitNotices = p.keptExitNotices(s.Name)
	}
	if err := b.create(ctx, p, c); err != nil {
		return api.NetworkDetail{}, explain(err, c.Name)
	}
	d, err := b.detail(ctx, p, s.Name, followWait)
	if s.Docker && err == nil {
		problem := p.Manager.dockerProblem(ctx, s.Name) // this node's Docker may take longer than followWait
		d.Notice = cmp.Or(problem, dockerNotice(d.Members))
	}
	d.Notice = joinNotices(append(exitNotices, d.Notice)...)
	return d, err
}

// dockerNotice names the first node that has applied a network and whose Docker lacks it; "" if there is none.
func dockerNotice(members []api.NetworkNode) string {
	for _, m := range members {
		if m.Current && m.Reason != "" {
			return "On " + m.Node + ", " + m.Reason
		}
	}
	return ""
}

// create places a network and proposes it. If another node has taken the chosen prefix
// meanwhile, it chooses again.
func (b *Backend) create(ctx context.Context, p *Parts, c ipam.CreateNetwork) (err error) {
	p.View(func(s *ipam.State) {
		switch n, exists := s.Network(c.Name); {
		case !exists:
			err = ipam.CheckNewNetworkName(c.Name)
		case n.Project.Name != "": // Fail early: the name is taken, whatever flags the user has given.
			err = fmt.Errorf("%s belongs to %s: %w", c.Name, project.DescribeOwner(n.Project.Name), ipam.ErrNetworkExists)
		}
	})
	if err != nil {
		return err
	}
	b.creating.Lock()
	defer b.creating.Unlock()
	for attempt := 1; ; attempt++ {
		placed := c
		if err := p.place(ctx, &placed); err != nil {
			return err
		}
		if err := checkForDocker(placed); err != nil {
			return err
		}
		err = proposeCreate(ctx, p, placed)
		if c.Prefix.IsValid() || !errors.Is(err, ipam.ErrPrefixInUse) || attempt == maxPlacements {
			return err
		}
	}
}

// place gives a network that is to be made its addresses, or refuses those that hosts use. One
// that exists keeps its own.
func (p *Parts) place(ctx context.Context, c *ipam.CreateNetwork) error {
	var used []netip.Prefix
	hosts := p.RangesInUse(ctx)
	// The hosts use an existing network's own prefix, for example on Docker's bridge.
	if err := refuseHostRange(hosts, c.Prefix); err != nil && !p.hasNetwork(c.Name) {
		return api.Errorf(api.CodeConflict, "%w", err).WithHint("omit --subnet to get a free range")
	}
	for r := range hosts {
		if r.Bits() > 0 {
			used = append(used, r)
		}
	}
	var err, limit error
	p.View(func(s *ipam.State) {
		if n, exists := s.Network(c.Name); exists {
			if !c.Prefix.IsValid() {
				c.Prefix = n.Prefix
			}
			if c.SubnetBits == 0 {
				c.SubnetBits = n.SubnetBits
			}
			return
		}
		if c.SubnetBits == 0 && c.Docker {
			c.SubnetBits = max(dockerSubnetBits, c.Prefix.Bits())
		}
		if c.SubnetBits == 0 {
			c.SubnetBits = max(defaultSubnetBits, c.Prefix.Bits())
		}
		if !c.Prefix.IsValid() {
			c.Prefix, err = s.FreePrefix(c.SubnetBits, used)
		}
		limit = s.Admit(*c)
	})
	if err != nil && limit != nil { // another prefix would not help
		return limit
	}
	if err != nil {
		return api.Errorf(api.CodeExhausted, "%w", err).
			WithHint("use smaller subnets, such as --subnet-prefix 28, or a separate range, such as --subnet 10.99.0.0/16")
	}
	return nil
}

// refuseHostRange returns an error if a member's host uses some of a prefix, which may be zero.
func refuseHostRange(hosts map[netip.Prefix]string, prefix netip.Prefix) error {
	for r, host := range hosts {
		if r.Bits() > 0 && r.Overlaps(prefix) {
			return fmt.Errorf("%s: the host of node %s uses %s", prefix, host, r)
		}
	}
	return nil
}

// explain says what to type after a refusal.
func explain(err error, name string) error {
	switch {
	case errors.Is(err, ipam.ErrNetworkInUse):
		return api.Errorf(api.CodeConflict, "%w", err).WithHint("delete the containers that `stellar ps --all-nodes` lists in it; to detach them instead: " + api.HintRepeat("--force"))
	case errors.Is(err, ipam.ErrNetworkExists):
		return api.Errorf(api.CodeConflict, "%w", err).WithHint("stellar network inspect " + name)
	case errors.Is(err, ipam.ErrPrefixInUse):
		return api.Errorf(api.CodeConflict, "%w", err).WithHint("omit --subnet to get a free range")
	case errors.Is(err, ipam.ErrNetworkNotFound):
		return api.Errorf(api.CodeNotFound, "%w", err).WithHint("`stellar network ls` lists the networks")
	}
	return err
}

// Networks implements server.Networks.
func (b *Backend) Networks(context.Context) (out []api.Network, grants []api.NetworkGrant, err error) {
	p, err := b.Parts()
	if err != nil {
		return nil, nil, err
	}
	p.View(func(s *ipam.State) {
		c, _ := s.Cluster()
		for _, n := range c.Networks {
			out = append(out, describeNodes(s, n).Network)
		}
		for g := range s.Grants() {
			grants = append(grants, api.GrantOf(g))
		}
	})
	return out, grants, nil
}

// Describe returns all that the state says of a network.
func Describe(s *ipam.State, n ipam.Network) api.NetworkDetail {
	d := describeNodes(s, n)
	for g := range s.Grants() {
		if g.From == n.Name || g.To == n.Name {
			d.Grants = append(d.Grants, api.GrantOf(g))
		}
	}
	return d
}

// describeNodes is Describe without the grants.
func describeNodes(s *ipam.State, n ipam.Network) api.NetworkDetail {
	a := s.Access(n.Name)
	d := api.NetworkDetail{Network: api.Network{
		Name: n.Name, Subnet: n.Prefix, SubnetPrefix: n.SubnetBits, Internal: a.Internal, Namespaces: strings.Fields(a.Namespaces),
		AllowFrom: s.AllowFrom(n.Name), Subnets: n.Prefixes(), Project: n.Project.Name, IPv6Subnets: ipv6Subnets(s, n), Docker: s.InDocker(n.Name),
		Discovery: s.Discovery(n.Name), Exit: s.Exit(n.Name),
	}}
	prefix := ula.From(s.IPv6())
	for m := range s.Nodes() {
		if m.Removed {
			continue
		}
		at := api.NetworkNode{Node: m.Name}
		if sub, ok := s.SubnetIn(n.Name, m.ID); ok {
			at.Subnet, at.Used = sub.Prefix, s.Usage(sub.SubnetKey).Used
			if f, _ := s.Facts(m.ID); !f.NoIPv6 {
				at.IPv6Subnet = prefix.Subnet(sub.Prefix)
			}
			d.Nodes++
			d.Used += at.Used
		} else if n.Project.Name != "" {
			continue // it takes no part
		} else {
			at.Reason = "the node has no subnet in this network"
		}
		d.Members = append(d.Members, at)
	}
	return d
}

// Network implements server.Networks.
func (b *Backend) Network(ctx context.Context, name string) (api.NetworkDetail, error) {
	p, err := b.Parts()
	if err != nil {
		return api.NetworkDetail{}, err
	}
	return b.detail(ctx, p, name, lookWait)
}

// detail returns all about a network, and waits so long for the nodes to follow its last change.
func (b *Backend) detail(ctx context.Context, p *Parts, name string, wait time.Duration) (d api.NetworkDetail, err error) {
	var index uint64
	p.View(func(s *ipam.State) {
		n, ok := s.Network(name)
		if !ok {
			err = api.Errorf(api.CodeNotFound, "no network %q", name).WithHint("`stellar network ls` lists the networks")
			return
		}
		d, index = Describe(s, n), s.Access(name).Changed
	})
	if err != nil {
		return d, err
	}
	late, problems := b.late(ctx, p, index, wait)
	if d.Discovery {
		d.DiscoverySocket = b.DiscoverySocket(ctx, name)
	}
	for i := range d.Members {
		m := &d.Members[i]
		if why, is := late[m.Node]; is {
			m.Reason = why
		} else {
			m.Current, m.Reason = true, problems[m.Node]
		}
	}
	return d, nil
}

// late returns the nodes that do not follow the state of an index in time, and why. problems has what the other nodes report about Docker.
func (b *Backend) late(ctx context.Context, p *Parts, index uint64, wait time.Duration) (late, problems map[string]string) {
	late, problems = map[string]string{}, map[string]string{}
	judge := func(node string, at uint64, problem string, err error) {
		switch {
		case err != nil:
			late[node] = "the node does not answer: " + err.Error()
		case at < index && problem != "":
			late[node] = problem
		case at < index:
			late[node] = "the node has not received the latest change yet"
		default:
			problems[node] = problem
		}
	}
	type answer struct {
		at      uint64
		problem string
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for _, a := range membership.AskPeers(ctx, p, wait, func(ctx context.Context, c *client.Client) (out answer, err error) {
		out.at, out.problem, err = c.NetworksInForce(ctx, index)
		return out, err
	}) {
		judge(a.Node.Name, a.Value.at, a.Value.problem, a.Err)
	}
	at, problem, err := b.NetworksInForce(ctx, index)
	var name string
	p.View(func(s *ipam.State) {
		n, _ := s.Node(b.ID)
		name = n.Name
	})
	judge(name, at, problem, err)
	return late, problems
}

// answerTime is left of a caller's patience to hear that the node is late.
const answerTime = 100 * time.Millisecond

// NetworksInForce implements server.Networks.
func (b *Backend) NetworksInForce(ctx context.Context, index uint64) (uint64, string, error) {
	p, err := b.Parts()
	if err != nil {
		return 0, "", err
	}
	wait := followWait
	if end, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(end)-answerTime)
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	at, problem := p.Manager.InForce(ctx, index)
	if problem != nil {
		return at, problem.Error(), nil
	}
	if p.AwaitExits != nil && at >= index {
		if err := p.AwaitExits(ctx, index); err != nil {
			return 0, "the node has not applied its exits yet", nil
		}
	}
	if problem := p.exitProblemAt(index); problem != "" {
		return at, problem, nil
	}
	return at, p.Manager.dockerProblemAt(ctx, index), nil
}
