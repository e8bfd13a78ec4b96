package networks

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
)

// undo reverses the steps of a failed apply. It goes on after a step fails, and ignores the cancellation of ctx.
func (c *connector) undo(ctx context.Context) error {
	var errs []error
	for _, step := range slices.Backward(c.undoSteps) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), usableTimeout)
		errs = append(errs, step(ctx))
		cancel()
	}
	return errors.Join(errs...)
}

// explainLeftovers returns the error of a failed connection. If undo has failed too, the result says so.
func (c *connector) explainLeftovers(failure, undoErr error) error {
	if undoErr == nil {
		return failure
	}
	// Log the error too, because the command may have been interrupted.
	c.parts.Manager.cfg.Logger.Warn("cannot undo a failed connection of Docker networks", "err", undoErr, "fix", c.disconnectCommand())
	return api.Errorf(api.CodeOf(failure), "%v; not all changes could be undone: %v", failure, strings.ReplaceAll(undoErr.Error(), "\n", "; ")).
		WithHint("when `stellar status` shows a leader, type `" + c.disconnectCommand() + "`")
}

// disconnectCommand returns the command that takes back what the call has added.
func (c *connector) disconnectCommand() string {
	command := "stellar docker disconnect"
	for _, candidate := range c.candidates {
		if candidate.Changed {
			command += " " + shellescape.Quote(candidate.Name)
		}
	}
	return command
}

// awaitReleased waits until the containers have lost the interfaces that the call gave them. They must release their
// addresses before the node can leave a network.
func (c *connector) awaitReleased(ctx context.Context) error {
	var outcomes []api.DockerConnectionOutcome
	for _, candidate := range c.candidates {
		outcomes = append(outcomes, api.DockerConnectionOutcome{DockerNetwork: candidate.DockerNetwork, Changed: candidate.Changed})
	}
	return c.parts.awaitDetached(ctx, outcomes)
}

// leaveNetwork frees this node's subnet in a project's network. created is true if the call has created that network.
// Unlike downProject, leaveNetwork does not remember the subnet.
func (c *connector) leaveNetwork(ctx context.Context, owner, name string, created bool) error {
	p := c.parts
	if p.Manager.latest().network(name).joinedFor(owner) {
		p.awaitEmpty(ctx, c.ID, []string{name})
		if err := p.proposeDown(ctx, ipam.DownProject{Node: c.ID, Project: owner, Networks: []string{name}}); err != nil {
			return fmt.Errorf("leave the Stellar network %s: %w", name, err)
		}
	}
	n := p.Manager.latest().network(name)
	if n.joinedFor(owner) {
		return fmt.Errorf("containers still have addresses in the Stellar network %s", name)
	}
	// The cluster keeps the unused networks of a split project until the project is down everywhere. Only a server may
	// remove such a network earlier.
	others := c.withCluster(p, api.DockerConnectionOutcome{DockerNetwork: api.DockerNetwork{Network: name}}).OtherNodes
	if created && n.Project.Name == owner && len(others) == 0 {
		if err := p.Propose(ctx, ipam.RemoveNetwork{Name: name}); err != nil {
			p.Manager.cfg.Logger.Info("an empty network stays until its project is down on all machines", "network", name, "err", err)
		}
	}
	return nil
}
