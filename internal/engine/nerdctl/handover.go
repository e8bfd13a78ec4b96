package nerdctl

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"stellar.io/stellar/events"
)

// nerdctl replaces a container by removing it and then creating the new one. In between, no container refers to the old
// one's anonymous volumes. So a label of the containerd namespace records each such handover until it is complete. After a
// failed or killed command, the next `up` finds the volumes there.

// handoverLabel returns the namespace's label for one of the project's services. Its value is Creation.Inherited as JSON.
func (c *Compose) handoverLabel(service string) string {
	return "io.stellar.volumes." + c.plan.Project + "/" + service
}

// recordHandover saves the anonymous volumes that a service's next container inherits. An empty map deletes the record.
func (c *Compose) recordHandover(ctx context.Context, service string, volumes map[string]string) (err error) {
	var value []byte
	if len(volumes) > 0 {
		if value, err = json.Marshal(volumes); err != nil {
			return err
		}
	}
	return c.withContainerd(func(containerd *events.Client) error {
		return containerd.SetNamespaceLabel(ctx, c.line.Namespace(c.env.Getenv), c.handoverLabel(service), string(value))
	})
}

// handovers returns the project's unfinished handovers, by service.
func (c *Compose) handovers(ctx context.Context) (map[string]map[string]string, error) {
	byService := map[string]map[string]string{}
	err := c.withContainerd(func(containerd *events.Client) error {
		labels, err := containerd.NamespaceLabels(ctx, c.line.Namespace(c.env.Getenv))
		for key, value := range labels {
			var volumes map[string]string
			service, isOwn := strings.CutPrefix(key, c.handoverLabel(""))
			if isOwn && json.Unmarshal([]byte(value), &volumes) == nil {
				byService[service] = volumes
			}
		}
		return err
	})
	return byService, err
}

// dropHandovers deletes the records of the services for which isOver returns true.
func (c *Compose) dropHandovers(ctx context.Context, isOver func(service string) bool) error {
	unfinished, err := c.handovers(ctx)
	if err != nil {
		return err
	}
	for service := range unfinished {
		if !isOver(service) {
			continue
		}
		if err := c.recordHandover(ctx, service, nil); err != nil {
			return err
		}
	}
	return nil
}

// dropCompletedHandovers deletes the records of the services that have a container.
func (d *deployment) dropCompletedHandovers(ctx context.Context) error {
	return d.dropHandovers(ctx, func(service string) bool { return len(replicasOf(d.containers, service)) > 0 })
}

// dropHandoversAfterDown deletes the records of the services that `down` has removed, because their next containers get new
// anonymous volumes.
func (c *Compose) dropHandoversAfterDown(ctx context.Context) error {
	return c.dropHandovers(ctx, func(service string) bool { return len(c.line.Args) == 0 || slices.Contains(c.line.Args, service) })
}
