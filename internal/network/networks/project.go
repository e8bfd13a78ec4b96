package networks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

var _ server.Projects = (*Backend)(nil)

const (
	// usableTimeout bounds the wait until this node has programmed the networks of a project.
	usableTimeout = 15 * time.Second
	// releaseTimeout is how long the agent gets to release the address of a container that was just deleted.
	releaseTimeout = time.Second
	releasePoll    = 10 * time.Millisecond
	// undoTimeout limits the time spent on leaving the networks after UpProject has failed.
	undoTimeout = 3 * time.Second
)

// UpProject implements server.Projects. It needs no leader if the saved plan shows that this node already has the networks,
// even after a reboot.
func (b *Backend) UpProject(ctx context.Context, s api.ProjectSpec) (up api.ProjectUp, err error) {
	p, err := b.Parts()
	if err != nil {
		return up, err
	}
	c := upCommand(b.ID, s)
	if err := (ipam.Envelope{Commands: []ipam.Command{c}}).Validate(); err != nil {
		return up, err
	}
	before := p.Manager.withoutDeparting(p.Manager.latest())
	up, changed := compareProject(before, c)
	if len(changed) > 0 {
		c.Closed = true
		if err = p.proposeUp(ctx, c, before, changed); err != nil && ctx.Err() == nil {
			return api.ProjectUp{}, explainProject(err)
		}
	}
	if err == nil {
		err = p.Manager.awaitUsable(ctx, c.Networks)
	}
	if err == nil {
		up.Notices = append(up.Notices, p.endedDiscoveryNotices(c.Networks)...)
		up.Notices = append(up.Notices, p.keptExitNotices(up.Added...)...)
		return up, nil
	}
	if len(up.Added) > 0 { // Roll back here, because the caller is not told which networks were added and may have exited.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
		defer cancel()
		if err := p.proposeDown(ctx, ipam.DownProject{Node: b.ID, Project: c.Project, Networks: up.Added}); err != nil {
			p.Manager.cfg.Logger.Warn("cannot remove the networks of a project that failed to start", "project", c.Project, "networks", up.Added, "err", err)
		}
	}
	return api.ProjectUp{}, err
}

// CheckProjects implements server.Projects. It decides by this node's replica.
func (b *Backend) CheckProjects(ctx context.Context, specs []api.ProjectSpec) error {
	p, err := b.Parts()
	if err != nil {
		return err
	}
	plan, joined := p.Manager.withoutDeparting(p.Manager.latest()), map[string]bool{}
	for _, s := range specs {
		c := upCommand(b.ID, s)
		c.Join = c.Join || joined[s.Name] || p.Manager.runsNowhereElse(s.Name)
		joined[s.Name] = true // After this spec, the node takes part in the project.
		if err := p.checkUp(ctx, c, plan); err != nil {
			return explainProject(err)
		}
	}
	return nil
}

// checkUp returns the error with which UpProject would refuse c.
func (p *Parts) checkUp(ctx context.Context, c ipam.UpProject, plan Plan) error {
	if err := (ipam.Envelope{Commands: []ipam.Command{c}}).Validate(); err != nil {
		return err
	}
	_, changed := compareProject(plan, c)
	if len(changed) == 0 {
		return nil
	}
	c, err := p.prepareUp(ctx, c, plan, changed)
	if err != nil {
		return err
	}
	p.View(func(s *ipam.State) { err = c.Check(s) })
	return err
}

// upCommand returns the command by which a node brings up a project.
func upCommand(node ipam.NodeID, s api.ProjectSpec) ipam.UpProject {
	c := ipam.UpProject{Node: node, Project: s.Name, Namespace: cmp.Or(s.Namespace, defaultNamespace), Join: s.Join}
	for _, n := range s.Networks {
		n.IPRange = n.IPRange.Masked()
		c.Networks = append(c.Networks, ipam.ProjectNetwork(n))
	}
	return c
}

// compareProject compares an UpProject command with the plan. It returns the result to report to the user, and the networks
// that must be joined or changed.
func compareProject(plan Plan, c ipam.UpProject) (up api.ProjectUp, changed []ipam.ProjectNetwork) {
	for _, want := range c.Networks {
		n := plan.network(want.Name)
		switch have := n.Definition(n.Access); {
		case !n.joinedFor(c.Project):
			up.Added = append(up.Added, want.Name)
		case have.Subnet != want.Subnet:
			up.Notices = append(up.Notices, fmt.Sprintf("network %s was recreated without its grants, because its subnet has changed", n.Name))
		case have.Internal != want.Internal:
			up.Notices = append(up.Notices, fmt.Sprintf("network %s now has internal: %t, also for running containers", n.Name, want.Internal))
		case have == want && n.Access.Admits(c.Namespace):
			continue
		}
		changed = append(changed, want)
	}
	return up, changed
}

// prepareUp completes c with the hosts' ranges and the node's former subnets. It refuses to change a network's subnet
// while local containers are attached. It also refuses a subnet that overlaps addresses in use on a host.
func (p *Parts) prepareUp(ctx context.Context, c ipam.UpProject, plan Plan, changed []ipam.ProjectNetwork) (ipam.UpProject, error) {
	var clusterRange netip.Prefix
	var self ipam.Node
	var refusal error
	p.View(func(s *ipam.State) {
		clusterRange, refusal = s.Default().Prefix, refuseInternalProject(s, c)
		self, _ = s.Node(c.Node)
	})
	if refusal != nil {
		return c, refusal
	}
	hosts := p.RangesInUse(ctx)
	for _, want := range changed {
		n := plan.network(want.Name)
		if want.Subnet == n.Definition(n.Access).Subnet {
			continue
		}
		if n.joinedFor(c.Project) && len(p.awaitEmpty(ctx, c.Node, []string{n.Name})) > 0 {
			return c, api.Errorf(api.CodeConflict, "the subnet of network %s cannot change while containers are in it", n.Name).WithHint(hintDown)
		}
		if err := refuseHostRange(hosts, want.Subnet); err != nil {
			return c, api.Errorf(api.CodeConflict, "network %s: subnet %w", want.Name, err).WithHint(hintSubnet)
		}
		if !want.Subnet.IsValid() || !clusterRange.IsValid() || clusterRange.Overlaps(want.Subnet) {
			continue
		}
		c.Outside = true
		if self.Role == ipam.RoleNode {
			return c, api.Errorf(api.CodeDenied, "network %s: subnet %s is outside the cluster's range %s, and only a control node may create such a network", want.Name, want.Subnet, clusterRange).
				WithHint("choose a subnet inside the range, leave `ipam` out of the compose file, or run the project on a node that `stellar node ls` shows as leader or server")
		}
	}
	for r := range hosts {
		if r.Bits() > 0 && r.Overlaps(clusterRange) {
			c.HostRanges = append(c.HostRanges, r)
		}
	}
	c.Former = map[string]netip.Prefix{}
	for _, k := range p.Manager.Projects().Former {
		c.Former[k.Network] = k.Prefix
	}
	return c, nil
}

// proposeUp validates c and submits it to Raft, so that this node creates or joins the project's networks.
func (p *Parts) proposeUp(ctx context.Context, c ipam.UpProject, plan Plan, changed []ipam.ProjectNetwork) (err error) {
	if c, err = p.prepareUp(ctx, c, plan, changed); err != nil {
		return err
	}
	err = p.Propose(ctx, c)
	if errors.Is(err, ipam.ErrProjectElsewhere) && p.Manager.runsNowhereElse(c.Project) {
		c.Join = true
		err = p.Propose(ctx, c)
	}
	if err != nil {
		return err
	}
	for _, n := range changed {
		p.Manager.confirmHeld(n.Name)
	}
	return nil
}

const (
	hintDown   = "run `stellar compose down` first, on each machine of the project"
	hintSubnet = "choose another subnet, or leave `ipam` out of the compose file"
)

// explainProject adds an API code and a hint to the error of a failed UpProject proposal.
func explainProject(err error) error {
	for _, known := range []struct {
		err  error
		code api.Code
		hint string
	}{
		// UpProject is idempotent, so the user can simply repeat the command.
		{raftstore.ErrUnknownOutcome, api.CodeNoLeader, "repeat the command when `stellar status` shows a leader; `stellar compose down` removes any network that was created"},
		{ipam.ErrNetworkExists, api.CodeConflict, "declare the network `external: true`, or give the project another name with -p; a renamed project no longer finds its old volumes"},
		{ipam.ErrNetworkInUse, api.CodeConflict, hintDown},
		{ipam.ErrSubnetInUse, api.CodeConflict, "a network that spans machines has no `ipam` subnet: leave it out of the compose file"},
		{ipam.ErrPrefixInUse, api.CodeConflict, hintSubnet},
		{ipam.ErrNoAvailableSubnets, api.CodeExhausted, "`stellar network ls` shows the networks: remove those that are not needed"},
	} {
		if errors.Is(err, known.err) {
			return api.Errorf(known.code, "%w", err).WithHint(known.hint)
		}
	}
	return err
}

// DownProject implements server.Projects. It makes this node leave the project's Stellar networks. A network is skipped
// if a Docker network is still connected to it (see `stellar docker connect`). Skipped networks do not appear in the
// result.
func (b *Backend) DownProject(ctx context.Context, name string, networks ...string) (down api.ProjectDown, err error) {
	p, err := b.Parts()
	if err != nil {
		return down, err
	}
	var own []string
	for _, n := range p.Manager.latest().Networks {
		requested := len(networks) == 0 || slices.Contains(networks, n.Name)
		connected := b.Docker != nil && b.Docker.Connects(n.Name)
		if n.joinedFor(name) && requested && !connected {
			own = append(own, n.Name)
		}
	}
	return b.downProject(ctx, p, name, own)
}

// downProject makes this node leave the given networks of the named project. The node stays in each network where it
// still has a container.
func (b *Backend) downProject(ctx context.Context, p *Parts, name string, own []string) (down api.ProjectDown, err error) {
	occupied := p.awaitEmpty(ctx, b.ID, own)
	empty := slices.DeleteFunc(slices.Clone(own), func(n string) bool { return slices.Contains(occupied, n) })
	if len(empty) > 0 {
		var subnets []ipam.SubnetKey
		before := p.Manager.latest()
		for _, network := range empty {
			subnets = append(subnets, before.network(network).Subnet.SubnetKey)
		}
		if err := p.Manager.projects.RememberSubnets(subnets); err != nil {
			p.Manager.cfg.Logger.Warn("the project may get other subnets at its next start", "project", name, "err", err)
		}
		if err := p.proposeDown(ctx, ipam.DownProject{Node: b.ID, Project: name, Networks: empty}); err != nil {
			return down, err
		}
	}
	after := p.Manager.latest()
	for _, n := range own {
		if after.network(n).joinedFor(name) {
			down.Kept = append(down.Kept, n)
		} else {
			down.Left = append(down.Left, n)
		}
	}
	return down, nil
}

// awaitEmpty waits until this node's addresses in the given networks are released, both locally and in the replicated state.
// It gives up after releaseTimeout without progress, and returns the networks that still have local leases.
func (p *Parts) awaitEmpty(ctx context.Context, node ipam.NodeID, networks []string) (occupied []string) {
	var deadline time.Time
	for least := -1; ; {
		count := 0
		occupied = nil
		for _, name := range networks {
			if a := p.Manager.byNetwork(name); a != nil && len(a.All()) > 0 {
				occupied, count = append(occupied, name), count+len(a.All())
			}
			p.View(func(s *ipam.State) {
				sub, _ := s.SubnetIn(name, node)
				count += s.Usage(sub.SubnetKey).Used
			})
		}
		if least < 0 || count < least {
			least, deadline = count, time.Now().Add(releaseTimeout)
		}
		if count == 0 || time.Now().After(deadline) || !chans.Sleep(ctx, releasePoll) {
			return occupied
		}
	}
}

// awaitUsable waits until this node has applied the given network definitions and can assign addresses in them.
func (m *Manager) awaitUsable(ctx context.Context, networks []ipam.ProjectNetwork) error {
	ctx, cancel := context.WithTimeout(ctx, usableTimeout)
	defer cancel()
	for {
		m.mu.Lock()
		problem, failed, moved := m.problem, m.failed, m.moved
		m.mu.Unlock()
		plan, latest := m.plan.Load(), m.latest()
		i := slices.IndexFunc(networks, func(want ipam.ProjectNetwork) bool {
			n, a := plan.network(want.Name), m.byNetwork(want.Name)
			if failed[want.Name] != nil || a == nil {
				return true
			}
			hasOldSubnet := departureOf(a.network) != departureOf(latest.network(want.Name))
			hasOldDefinition := n.ID != a.network.ID || n.Definition(n.Access) != want
			return hasOldSubnet || hasOldDefinition
		})
		if i < 0 {
			return nil
		}
		if !chans.Wait(ctx, moved) {
			return networkFailure(networks[i].Name, cmp.Or(failed[networks[i].Name], problem, ctx.Err()))
		}
	}
}
