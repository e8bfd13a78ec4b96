package networks

import (
	"context"
	"errors"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/ipam"
)

// RemoveNetwork implements server.Networks.
func (b *Backend) RemoveNetwork(ctx context.Context, name string, force bool) error {
	p, err := b.Parts()
	if err != nil {
		return err
	}
	// A split project keeps its unused networks only for the sake of a network in which it has a subnet. That may be this
	// network, and a DownProject without networks deletes the networks that nothing keeps any longer.
	var cleanUp []ipam.Command
	p.View(func(s *ipam.State) {
		if n, _ := s.Network(name); n.Project.Name != "" {
			cleanUp = append(cleanUp, ipam.DownProject{Node: b.ID, Project: n.Project.Name})
		}
	})
	err = p.Propose(ctx, ipam.RemoveNetwork{Name: name, Force: force}, cleanUp...)
	if !errors.Is(err, ipam.ErrNetworkInUse) {
		return explain(err, name)
	}
	var services string
	p.View(func(s *ipam.State) { services = externalServicesHint(s, name) })
	if services != "" {
		return api.Errorf(api.CodeConflict, "%w", err).WithHint(services)
	}
	commands := b.disconnectCommands(ctx, p, name)
	if len(commands) == 0 {
		return explain(err, name)
	}
	return api.Errorf(api.CodeConflict, "%w", err).
		WithHint("first disconnect it from Docker, which restarts no container: " + strings.Join(commands, "; "))
}

// disconnectCommands returns a command for each machine where a Docker network is connected to the Stellar network. It
// omits a machine whose agent does not answer.
func (b *Backend) disconnectCommands(ctx context.Context, p *Parts, network string) (commands []string) {
	if command, ok := disconnectCommand(b.localDockerNetworks(ctx), network); ok {
		commands = append(commands, command.Quoted())
	}
	list := func(ctx context.Context, c *client.Client) ([]api.DockerNetwork, error) { return c.ListDocker(ctx, "") }
	for _, answer := range membership.AskPeers(ctx, p, membership.RelayTimeout, list) {
		if command, ok := disconnectCommand(answer.Value, network); ok {
			commands = append(commands, command.On("node "+answer.Node.Name).Quoted())
		}
	}
	return commands
}

// localDockerNetworks returns this machine's Docker networks, or nil if they cannot be listed in time.
func (b *Backend) localDockerNetworks(ctx context.Context) []api.DockerNetwork {
	ctx, cancel := context.WithTimeout(ctx, membership.RelayTimeout)
	defer cancel()
	list, _ := b.Docker.List(ctx, "") // The list only improves a hint.
	return list
}

// disconnectCommand returns the command that disconnects a machine's Docker networks from a Stellar network. ok is
// false if none is connected to it.
func disconnectCommand(all []api.DockerNetwork, network string) (_ hint.Command, ok bool) {
	var names []string
	for _, n := range all {
		if n.State == api.DockerConnected && n.Network == network {
			names = append(names, shellescape.Quote(n.Name))
		}
	}
	return hint.Run("stellar docker disconnect " + strings.Join(names, " ")), len(names) > 0
}
