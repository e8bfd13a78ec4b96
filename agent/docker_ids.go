package agent

import (
	"context"
	"maps"
	"slices"
	"strings"

	"stellar.io/stellar/events"
)

// Until a container's first start has finished, Docker 26 saves some of its networks under their IDs. The agent needs the
// names earlier, because it would otherwise release the container's program before all of its endpoints and its exit apply.

// networkIDs returns the entries of c.Docker.Networks that may be the ID of a managed or connected network.
func (a *Agent) networkIDs(c *events.Container) (ids []string) {
	if c.Docker == nil {
		return nil
	}
	for _, ref := range c.Docker.Networks {
		_, started := c.Docker.Endpoints[ref]
		isHex := strings.Trim(ref, "0123456789abcdef") == ""
		if !started && isHex && a.cfg.Networks.HasDockerNetworks() {
			ids = append(ids, ref)
		}
	}
	return ids
}

// resolveNetworkIDs replaces ids, a result of networkIDs, with the networks' names in c.
func (a *Agent) resolveNetworkIDs(ctx context.Context, c *events.Container, ids []string) error {
	if len(ids) == 0 {
		return nil
	}
	docker := *c.Docker
	docker.Networks, docker.Aliases = slices.Clone(docker.Networks), maps.Clone(docker.Aliases)
	for _, id := range ids {
		name, err := a.cfg.Networks.DockerNetworkName(ctx, id)
		if err != nil {
			return err
		}
		if name == "" || name == id {
			continue
		}
		docker.Networks[slices.Index(docker.Networks, id)] = name
		if aliases, found := docker.Aliases[id]; found {
			delete(docker.Aliases, id)
			docker.Aliases[name] = aliases
		}
	}
	slices.Sort(docker.Networks)
	docker.Networks = slices.Compact(docker.Networks)
	c.Docker = &docker
	return nil
}
