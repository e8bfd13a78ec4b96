package nerdctl

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/internal/engine/compose"
	"stellar.io/stellar/internal/enginestate/nerdctlstate"
)

// A sidecar runs in the network namespace of another container, called its owner. A running sidecar keeps that namespace
// alive, with its addresses and ports, even after the owner is removed.

// owner returns the container whose network namespace the service joins. It returns the zero Container if the service
// is not a sidecar, or if the owner belongs to this project and does not exist yet.
func (d *deployment) owner(ctx context.Context, service string) (Container, error) {
	s := d.plan.services[service]
	if i := slices.IndexFunc(d.containers, func(k Container) bool { return k.Name == s.ownerName }); i >= 0 {
		return d.containers[i], nil
	}
	if s.ownerName == "" || s.Owner != "" {
		return Container{}, nil
	}
	found, err := d.inspect(ctx, s.ownerName)
	if err != nil || len(found) == 0 {
		return Container{}, cmp.Or(err, fmt.Errorf("service %s shares the network of the container %s, which does not exist", service, s.ownerName))
	}
	return found[0], nil
}

// stranded returns the running sidecars whose owner container was removed. It considers only owners that belong to a selected service.
func (d *deployment) stranded() []Container {
	return where(d.containers, func(k Container) bool {
		isRunningSidecar := k.HasProcess() && k.OwnerID() != ""
		ownerIsSelected := slices.Contains(d.services, d.plan.Owner(k.Service()))
		return isRunningSidecar && ownerIsSelected && !slices.ContainsFunc(d.containers, k.Joins)
	})
}

// stopOutsiders stops and returns the sidecars that do not belong to this project. A sidecar is a container that shares
// the network namespace of one of the given owners. Call stopOutsiders before removing the owners.
//
// It prints a warning for each sidecar, because this command cannot recreate them.
func (c *Compose) stopOutsiders(ctx context.Context, owners []Container) ([]Container, error) {
	if len(owners) == 0 {
		return nil, nil
	}
	out, err := c.client().Output(ctx, "ps", "--no-trunc", "--format", `{{.ID}} {{.Label "`+nerdctlstate.Networks+`"}}`)
	if err != nil {
		return nil, err
	}
	var ids []string
	for line := range strings.Lines(string(out)) {
		id, networks, _ := strings.Cut(line, " ")
		if slices.ContainsFunc(owners, func(owner Container) bool { return strings.Contains(networks, `"container:`+owner.ID+`"`) }) {
			ids = append(ids, id)
		}
	}
	sidecars, err := c.inspect(ctx, ids...)
	if err != nil {
		return nil, err
	}
	sidecars = where(sidecars, func(k Container) bool { return k.Config.Labels[compose.ProjectLabel] != c.plan.Project })
	for _, k := range sidecars {
		remedy := "create it again"
		if project := k.Config.Labels[compose.ProjectLabel]; project != "" {
			remedy = "type `stellar compose up -d` in the folder of the project " + project
		}
		c.env.Warn("stopping the container %s: it shares the network of a container that is being removed; afterwards, %s", k.Name, remedy)
	}
	return sidecars, c.stop(ctx, sidecars)
}
