package docker

import (
	"context"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/engine/compose"
)

// announce shows the user the effects of a plan. `recreated` lists the containers whose labels change. The result lists
// the actions that the user must confirm. It is empty unless one of the following would happen:
//   - A container restarts or is recreated.
//   - A network's discovery shows more containers.
func (c *Compose) announce(j *joining, recreated []string, exposure engine.Exposure) (actions []string) {
	if restarts := c.sayRestarts(j); len(restarts) > 0 {
		actions = append(actions, "restart "+containerNames(restarts))
	}
	if len(recreated) > 0 {
		actions = append(actions, "recreate "+strings.Join(recreated, ", "))
	}
	c.warnOfTrustedRanges(j)
	for _, n := range j.connections {
		if n.Changed && c.line.Switch("dry-run") {
			c.env.Say("Network %s would be connected in place, because %s.", n.Name, j.causes[n.Name])
		}
	}
	return append(actions, exposure.Announce(c.env)...)
}

// exposure returns the containers that the plan would newly reveal to reverse proxies through discovery. It considers
// the containers of the given services. If the plan connects a Docker network, it also considers every
// container in that network.
func (c *Compose) exposure(ctx context.Context, cl *client.Client, j *joining, services []string) engine.Exposure {
	scale, _ := c.line.Scale() // Compose reports a malformed --scale, and then starts nothing.
	exposure := c.cluster.NewExposure(services, scale, c.inStellar)
	for _, n := range j.connections {
		if n.Changed && n.Discovery {
			exposure.AddDocker(n.Network, n.DockerNetwork)
		}
	}
	exposure.DropListed(ctx, cl)
	return exposure
}

// sayRestarts tells the user which containers restart because a managed network needs new settings, and returns these
// containers. A dry run also names the networks that the agent would create.
func (c *Compose) sayRestarts(j *joining) (restarts []api.DockerContainer) {
	for _, n := range j.outcomes {
		switch {
		case len(n.Restarts) > 0:
			c.env.Say("Network %s needs new settings, which restarts %s.", n.Name, containerNames(n.Restarts))
		case c.line.Switch("dry-run") && n.Managed && n.Changed:
			c.env.Say("Network %s would be created with Stellar's addresses.", n.Name)
		}
		restarts = append(restarts, n.Restarts...)
	}
	return restarts
}

// sayRecreations prints and returns the containers that compose will recreate because Stellar's labels change.
func (c *Compose) sayRecreations(ctx context.Context, services []string) (recreated []string) {
	if !c.updatesContainers() {
		return nil
	}
	subject := "Compose"
	if c.line.Verb == compose.OverrideVerb {
		subject = "The next `docker compose up`"
	}
	_, linkingOut := c.unlabelledLinks(ctx, c.project)
	for _, k := range linkingOut {
		if slices.Contains(services, k.service()) && !slices.Contains(recreated, k.name()) {
			recreated = append(recreated, k.name())
			c.env.Say("%s will recreate %s once, because its link to another machine needs a label. Files outside its volumes will be lost.", subject, k.name())
		}
	}
	return recreated
}

// updatesContainers reports whether the command applies changed labels to the containers of its services.
func (c *Compose) updatesContainers() bool {
	return slices.Contains([]string{"up", "create", compose.OverrideVerb}, c.line.Verb) && !c.line.Switch("no-recreate")
}
