package networks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/network/dockernet"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

var _ server.DockerConnector = (*Backend)(nil)

const (
	// attachTimeout bounds the wait until the agent has attached or detached the running containers.
	attachTimeout = 45 * time.Second
	attachPoll    = 50 * time.Millisecond
	// publishTimeout bounds the wait until the other nodes can learn the names of the attached containers.
	publishTimeout = 2 * time.Second
)

// DockerEndpoint is the agent's record of a Docker container in one Stellar network.
type DockerEndpoint struct {
	Container, Name string // the container's ID and name
	Network         string
	ByDocker        bool // the container is a member only through a Docker network, and not by a label
	// Pending is true while the agent is still trying to attach the container. Rejected is true if the agent has given
	// up. In both cases, Reason holds the explanation.
	Pending, Rejected bool
	Reason            string
	// Misconfigured is true if the agent has rejected the container for its own settings, such as a label.
	Misconfigured bool
	Unpublished   bool // the replicated state lacks the endpoint's names
}

// ListDocker implements server.DockerConnector.
func (b *Backend) ListDocker(ctx context.Context, hostNetworkID string) ([]api.DockerNetwork, error) {
	return b.Docker.List(ctx, hostNetworkID)
}

// ConnectDocker implements server.DockerConnector.
func (b *Backend) ConnectDocker(ctx context.Context, call api.DockerConnection) (api.DockerConnectionResult, error) {
	var none api.DockerConnectionResult
	p, err := b.Parts()
	if err != nil {
		return none, err
	}
	b.connecting.Lock()
	defer b.connecting.Unlock()
	candidates, err := b.Docker.PlanConnections(ctx, call)
	if err != nil {
		return none, err
	}
	if err := p.Manager.refuseCandidates(candidates); err != nil {
		return none, err
	}
	c := connector{Backend: b, parts: p, call: call, candidates: candidates}
	if !call.ForCompose { // Compose plans the project and its networks itself.
		if err := c.makePlan(ctx); err != nil {
			return none, err
		}
	}
	if call.DryRun {
		err = b.CheckProjects(ctx, c.plan.projects)
	} else {
		err = c.applyOrUndo(ctx)
	}
	if err != nil {
		return none, err
	}
	result := api.DockerConnectionResult{Notices: c.plan.notices}
	for _, candidate := range candidates {
		if notice := p.Manager.latest().network(candidate.Network).exposureNotice(); notice != "" && candidate.Changed {
			result.Notices = append(result.Notices, notice)
		}
		if notice := composeSettingsNotice(candidate, p.Manager.latest().network(candidate.Network)); notice != "" {
			result.Notices = append(result.Notices, notice)
		}
		outcome := api.DockerConnectionOutcome{DockerNetwork: candidate.DockerNetwork, Changed: candidate.Changed, Created: candidate.Create}
		if candidate.Create {
			outcome.Missing = call.DryRun
		}
		result.Networks = append(result.Networks, b.withCluster(p, outcome))
	}
	return result, nil
}

// refuseCandidates returns an error if a Stellar network cannot take the containers of its Docker network.
func (m *Manager) refuseCandidates(candidates []dockernet.Candidate) error {
	plan := m.latest()
	for _, c := range candidates {
		var owners []ipam.Owner
		if a := m.byNetwork(c.Network); a != nil {
			for _, l := range a.All() {
				owners = append(owners, l.Owner)
			}
		}
		n := plan.network(c.Network)
		if err := refuseUnusable(n); err != nil {
			return err
		}
		if err := refuseCrowded(c, n, owners); err != nil && c.Changed {
			return err
		}
	}
	return nil
}

// withCluster fills in the outcome's Discovery and OtherNodes from the replicated state.
func (b *Backend) withCluster(p *Parts, o api.DockerConnectionOutcome) api.DockerConnectionOutcome {
	p.View(func(s *ipam.State) {
		o.Discovery = s.Discovery(o.Network)
		for node := range s.Nodes() {
			if _, holds := s.SubnetIn(o.Network, node.ID); holds && node.ID != b.ID {
				o.OtherNodes = append(o.OtherNodes, node.Name)
			}
		}
	})
	slices.Sort(o.OtherNodes)
	return o
}

// connector carries out one call of ConnectDocker, and remembers how to undo each step.
type connector struct {
	*Backend
	parts      *Parts
	call       api.DockerConnection
	candidates []dockernet.Candidate
	projects   []string // the compose projects that the call affects
	plan       connectPlan
	undoSteps  []func(context.Context) error
}

func (c *connector) makePlan(ctx context.Context) error {
	containers, err := c.Docker.AffectedContainers(ctx, c.call, c.candidates)
	if err != nil {
		return err
	}
	m := c.parts.Manager
	r := connectRequest{candidates: c.candidates, containers: containers, join: c.call.Join, networks: m.latest(), placements: m.Placements()}
	c.parts.View(func(s *ipam.State) {
		self, _ := s.Node(c.ID)
		r.node = self.Name
	})
	if c.plan, err = planConnect(r); err != nil {
		return err
	}
	c.projects = r.affectedProjects()
	c.parts.View(func(s *ipam.State) { c.plan.notices = append(c.plan.notices, namesakeNotices(s, c.ID, r, c.plan)...) })
	return nil
}

// applyOrUndo carries out the plan. After a failure it reverses the completed steps, even if the caller is gone.
func (c *connector) applyOrUndo(ctx context.Context) error {
	m := c.parts.Manager
	thaw := m.projects.Freeze(c.projects)
	defer m.notifyAgent() // The agent may now record the services that have started meanwhile.
	defer thaw()
	err := c.apply(ctx)
	if err != nil {
		return c.explainLeftovers(err, c.undo(ctx))
	}
	return nil
}

func (c *connector) apply(ctx context.Context) error {
	m := c.parts.Manager
	for _, spec := range c.plan.projects {
		if err := c.joinNetwork(ctx, spec); err != nil {
			return err
		}
	}
	// Check the capacity again, because a new network gets smaller subnets if the cluster's range is nearly full.
	if err := m.refuseCandidates(c.candidates); err != nil {
		return err
	}
	restore, err := c.Docker.Connect(ctx, c.call)
	if err != nil {
		return err
	}
	c.undoSteps = append(c.undoSteps, func(ctx context.Context) error {
		if err := restore(ctx); err != nil {
			return err
		}
		return c.awaitReleased(ctx)
	})
	if err := cmp.Or(c.awaitAttached(ctx), ctx.Err()); err != nil {
		return err
	}
	// Record the projects last. Other machines copy the mark of a join, so this step cannot be undone.
	if err := m.changePlacements(context.WithoutCancel(ctx), c.plan.placements...); err != nil {
		return err
	}
	c.Docker.Await(ctx, "") // After this round, `stellar check` no longer reports the problems that the call has fixed.
	return nil
}

// joinNetwork creates or joins the one Stellar network of spec.
func (c *connector) joinNetwork(ctx context.Context, spec api.ProjectSpec) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	name := spec.Networks[0].Name
	if before := c.parts.Manager.latest().network(name); !before.joinedFor(spec.Name) {
		c.undoSteps = append(c.undoSteps, func(ctx context.Context) error { return c.leaveNetwork(ctx, spec.Name, name, before.Name == "") })
	}
	// Ignore cancellation. An abandoned proposal could be committed after the undo step has run.
	up, err := c.UpProject(context.WithoutCancel(ctx), spec)
	if api.CodeOf(err) == api.CodeNoLeader {
		hint := "repeat the command when `stellar status` shows a leader"
		if errors.Is(err, raftstore.ErrUnknownOutcome) {
			hint += "; this machine may get a subnet nevertheless, which `" + c.disconnectCommand() + "` frees"
		}
		return api.Errorf(api.CodeNoLeader, "cannot join the Stellar network %s: %v", name, err).WithHint(hint)
	}
	c.plan.notices = append(c.plan.notices, up.Notices...)
	return err
}

// awaitAttached waits until the running containers of the newly connected networks have their interfaces. It then waits up
// to publishTimeout for their DNS names to be replicated. That timeout is not an error, because there may be no leader.
// A misconfigured container gets a notice, and does not keep the other containers out of the cluster.
func (c *connector) awaitAttached(ctx context.Context) error {
	deadline := time.Now().Add(attachTimeout)
	ctx, cancel := context.WithDeadline(ctx, deadline.Add(usableTimeout))
	defer cancel()
	for lastPending := time.Now(); ; {
		endpoints, err := c.parts.DockerEndpoints(ctx)
		if err != nil {
			return err
		}
		waiting := false
		var rejected []string
		for _, e := range endpoints {
			switch timedOut := e.Pending && time.Now().After(deadline); {
			case !c.adds(e):
			case e.Rejected && c.call.ForCompose: // Compose may be about to replace the container.
			case e.Misconfigured:
				rejected = append(rejected, fmt.Sprintf("the container %s gets no interface: %s", cmp.Or(e.Name, e.Container), e.Reason))
			case e.Rejected || timedOut:
				return api.Errorf(api.CodeConflict, "nothing was connected, because the container %s gets no interface: %s", cmp.Or(e.Name, e.Container), e.Reason).
					WithHint("fix the cause or stop that container, and repeat the command")
			case e.Pending:
				waiting, lastPending = true, time.Now()
			case e.Unpublished && time.Since(lastPending) < publishTimeout:
				waiting = true
			}
		}
		if !waiting {
			c.plan.notices = slices.Concat(c.plan.notices, rejected, unseenNotices(c.candidates, endpoints))
			return nil
		}
		if !chans.Sleep(ctx, attachPoll) {
			return ctx.Err()
		}
	}
}

// unseenNotices returns notices about running containers that have no endpoint in the agent. A missing endpoint is not
// an error, because the container may have just exited.
func unseenNotices(candidates []dockernet.Candidate, endpoints []DockerEndpoint) (notices []string) {
	for _, c := range candidates {
		unseen := maps.Clone(c.Members)
		for _, e := range endpoints {
			if e.Network == c.Network || e.Rejected {
				delete(unseen, e.Container)
			}
		}
		if c.Changed && len(unseen) > 0 {
			notices = append(notices, fmt.Sprintf("these containers of %s have no interface, because they are restarting, were detached by hand, "+
				"or run on another containerd than the agent's: %s", c.Name, strings.Join(slices.Sorted(maps.Values(unseen)), ", ")))
		}
	}
	return notices
}

// adds reports whether the endpoint belongs to one of the networks being connected. If a container has an invalid
// label, its only endpoint has an empty Network field. Such an endpoint is matched by container ID alone.
func (c *connector) adds(e DockerEndpoint) bool {
	return slices.ContainsFunc(c.candidates, func(n dockernet.Candidate) bool {
		inNetwork := e.Network == n.Network || e.Network == ""
		return n.Changed && n.Members[e.Container] != "" && inNetwork
	})
}
