package docker

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/engine/compose"
	"stellar.io/stellar/internal/enginestate/dockerstate"
)

// reasonNotToConnect names an option for which the agent would refuse to connect a network, or returns "". It checks both
// the existing network and the compose file, because compose may either keep or recreate the network.
func (c *Compose) reasonNotToConnect(ctx context.Context, cl *client.Client, j *joining, n compose.Network) (string, error) {
	existing, err := c.plainSettings(ctx, n.Source)
	if err != nil {
		return "", err
	}
	declared := declaredSettings(c.project, n.Key)
	if restriction := cmp.Or(existing.Restriction(), declared.Restriction()); restriction != "" {
		return restriction, nil
	}
	unknown := cmp.Or(existing.UnknownOption(), declared.UnknownOption())
	if unknown == "" {
		return "", nil
	}
	// An unknown option prevents only a new connection.
	all, err := cl.ListDocker(ctx, j.connection.HostNetworkID)
	if err != nil {
		return "", err
	}
	if slices.ContainsFunc(all, func(d api.DockerNetwork) bool { return d.Name == n.Source && d.State == api.DockerConnected }) {
		return "", nil
	}
	return unknown, nil
}

// declaredSettings returns the settings that the compose file gives the network with this key.
func declaredSettings(p *compose.Project, key string) dockerstate.NetworkSettings {
	c := p.Networks[key]
	return dockerstate.NetworkSettings{Driver: c.Driver, Internal: c.Internal, Options: unescapeValues(c.DriverOpts)}
}

// plainSettings returns the settings of a Docker network, or the zero value if the network is missing or managed.
func (c *Compose) plainSettings(ctx context.Context, name string) (settings dockerstate.NetworkSettings, err error) {
	existing := c.inDocker[name]
	if existing.id == "" || existing.managedFor != "" {
		return settings, nil
	}
	out, err := c.docker(ctx, "network", "inspect", "--format", "{{json .}}", existing.id)
	if err == nil {
		err = json.Unmarshal([]byte(out), &settings)
	}
	if err != nil {
		return settings, fmt.Errorf("read the options of network %s: %w", name, err)
	}
	return settings, nil
}
