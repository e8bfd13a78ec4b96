package networks

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/ipam"
)

// leaveTimeout limits how long `stellar docker disconnect` waits for a Raft leader in order to leave a Stellar network.
const leaveTimeout = 8 * time.Second

// DisconnectDocker implements server.DockerConnector.
func (b *Backend) DisconnectDocker(ctx context.Context, call api.DockerDisconnection) (api.DockerConnectionResult, error) {
	b.connecting.Lock()
	defer b.connecting.Unlock()
	restartNotices := b.restartNotices(call)
	outcomes, err := b.Docker.Disconnect(ctx, call)
	if err != nil {
		return api.DockerConnectionResult{}, err
	}
	result := api.DockerConnectionResult{Networks: outcomes, Notices: restartNotices}
	if len(outcomes) == 0 {
		return result, nil
	}
	p, err := b.Parts()
	if err != nil { // The node has no cluster, or is starting.
		if api.CodeOf(err) == api.CodeNoLeader {
			result.Notices = []string{"running containers keep their interfaces until the agent has started; " + err.Error()}
		}
		return result, nil
	}
	for i, o := range outcomes {
		if o.Changed {
			outcomes[i] = b.withCluster(p, o)
			p.View(func(s *ipam.State) {
				result.Notices = slices.Concat(result.Notices, disconnectNotices(s, outcomes[i]), lostExitNotices(s, b.ID, outcomes[i]),
					keptExternalNotices(s, b.ID, o.Network))
			})
		}
	}
	if call.DryRun {
		return result, nil
	}
	p.Manager.publishRecord(ctx)
	if err := p.awaitDetached(ctx, outcomes); err != nil {
		return result, err
	}
	for i, o := range outcomes {
		if !o.Changed {
			o.Network = call.Networks[i].Network
		}
		if notice := b.leaveDisconnected(ctx, p, o); notice != "" {
			result.Notices = append(result.Notices, notice)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, followWait)
	defer cancel()
	b.Docker.Await(ctx, "") // After this round, `stellar check` no longer reports a suspended connection.
	return result, nil
}

// disconnectNotices returns a warning if disconnecting would lose a network's settings. This happens when the last node
// leaves a project's network, because the network is then deleted.
func disconnectNotices(s *ipam.State, o api.DockerConnectionOutcome) []string {
	n, _ := s.Network(o.Network)
	if n.Project.Name == "" || len(o.OtherNodes) > 0 {
		return nil
	}
	d := Describe(s, n)
	var settings []string
	if d.Discovery {
		settings = append(settings, "--discovery")
	}
	if d.AllowFrom != ipam.AllowNone {
		settings = append(settings, "--allow-from "+string(d.AllowFrom))
	}
	for _, g := range d.Grants {
		settings = append(settings, "the grant from "+g.From+" to "+g.To)
	}
	if len(settings) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("no other machine has the Stellar network %s, and removing the network deletes these settings: %s", n.Name, strings.Join(slices.Compact(settings), ", "))}
}

// lostExitNotices returns a warning if the containers of a disconnected Docker network stop using an exit.
func lostExitNotices(s *ipam.State, self ipam.NodeID, o api.DockerConnectionOutcome) []string {
	exit := s.Exit(o.Network)
	if own, _ := s.Node(self); exit == "" || exit == own.Name {
		return nil
	}
	return []string{fmt.Sprintf("once disconnected, the containers of %s reach the internet from this machine's address, and no longer through node %s", o.Name, exit)}
}

// awaitDetached waits until no container has an endpoint for one of the disconnected networks.
func (p *Parts) awaitDetached(ctx context.Context, outcomes []api.DockerConnectionOutcome) error {
	ctx, cancel := context.WithTimeout(ctx, attachTimeout)
	defer cancel()
	remains := func(e DockerEndpoint) bool {
		return e.ByDocker && slices.ContainsFunc(outcomes, func(o api.DockerConnectionOutcome) bool { return o.Changed && o.Network == e.Network })
	}
	for {
		endpoints, err := p.DockerEndpoints(ctx)
		if err == nil && !slices.ContainsFunc(endpoints, remains) {
			return nil
		}
		if err != nil || !chans.Sleep(ctx, attachPoll) {
			return api.Errorf(api.CodeInternal, "the networks are disconnected, but the agent has not removed all their interfaces yet").
				WithHint("the agent keeps trying; `stellar check` names the cause")
		}
	}
}

// leaveDisconnected makes this node leave a Stellar network after the corresponding Docker network was disconnected. It
// does nothing if another Docker network still uses the Stellar network. It returns a notice for the user if leaving
// fails, or if containers still have addresses in the network.
func (b *Backend) leaveDisconnected(ctx context.Context, p *Parts, o api.DockerConnectionOutcome) (notice string) {
	m := p.Manager
	n := m.latest().network(o.Network)
	owner := n.Project.Name
	servesOtherDockerNetwork := m.sharesWithDocker(n) || b.Docker.Connects(n.Name)
	if !n.joinedFor(owner) || servesOtherDockerNetwork {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, leaveTimeout)
	defer cancel()
	down, err := b.downProject(ctx, p, owner, []string{n.Name})
	for _, name := range []string{owner, standaloneProject(n.Name)} {
		if err == nil && m.recordedOnlyByConnect(name) {
			err = b.ChangePlacement(ctx, api.PlacementChange{Project: name, Forget: true})
		}
	}
	switch {
	case err != nil:
		return fmt.Sprintf("this machine keeps its subnet in the Stellar network %s (%v); when `stellar status` shows a leader, type `stellar docker disconnect %s` again",
			n.Name, err, shellescape.Quote(o.Name))
	case len(down.Kept) > 0 && !m.hasOnlyExternalServices(n):
		return fmt.Sprintf("this machine stays in the Stellar network %s, where containers still have addresses; see `stellar ps`", n.Name)
	}
	return ""
}

// recordedOnlyByConnect reports whether this node's record of a project can be deleted. All of these must be true:
//   - `stellar compose` has not started the project on this node.
//   - The node has left all of the project's networks.
//   - No other machine needs the record to tell which machine has a service's data.
func (m *Manager) recordedOnlyByConnect(name string) bool {
	record := m.Projects().Project(name)
	hasNetwork := slices.ContainsFunc(m.latest().Networks, func(n Network) bool { return n.joinedFor(name) })
	startedByStellar := record.Source != nil
	return record.Recorded && !project.RecordMatters(record) && !startedByStellar && !hasNetwork
}
