package docker

import (
	"context"
	"maps"
	"os"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/internal/engine/compose"
)

// Earlier releases attached a service by labels if they could not convert its network. Such a service must keep those
// labels until its networks are connected. Otherwise it would lose its Stellar interface when `stellar compose` runs
// while the agent is stopped, or rewrites the override file for another service.

// oldLabels holds the attachment labels that a service has in its containers or in the saved override.
type oldLabels struct {
	values     map[string]string
	containers []string // the names of the containers that have the labels
}

// readOldLabels fills in c.oldLabels.
func (c *Compose) readOldLabels(ctx context.Context) {
	c.oldLabels = map[string]oldLabels{}
	var saved compose.Project
	if text, err := os.ReadFile(c.saved); err == nil && yaml.Unmarshal(text, &saved) == nil {
		for name, s := range saved.Services {
			c.oldLabels[name] = oldLabels{values: s.Labels}
		}
	}
	// If dockerd is down, the compose command reports that later.
	containers, _ := projectContainers(ctx, c.path, c.plan.Project, "--filter", "label="+labels.Network)
	for _, k := range containers {
		c.oldLabels[k.service()] = oldLabels{k.Config.Labels, append(c.oldLabels[k.service()].containers, k.name())}
	}
}

// generatedFor returns the labels that Stellar once generated for a service, or nil if there are none. It omits the
// networks that the service has left since.
func (o oldLabels) generatedFor(project *compose.Project, service string) map[string]string {
	own := project.Services[service].Labels
	if o.values[labels.Network] == "" {
		return nil
	}
	need, _ := newPlan(project, nil).Select([]string{service}) // Compose.prepare reports mistakes in the compose file.
	networks := slices.DeleteFunc(strings.Split(o.values[labels.Network], ","), func(name string) bool {
		return !slices.ContainsFunc(need.Networks, func(n compose.Network) bool { return n.Name == name })
	})
	if len(networks) == 0 {
		return nil
	}
	generated := map[string]string{labels.Network: strings.Join(networks, ","), labels.AAAA: o.values[labels.AAAA]}
	for _, name := range networks {
		generated[labels.Aliases+"."+name] = o.values[labels.Aliases+"."+name]
	}
	if o.values[labels.Network] == own[labels.Network] {
		delete(generated, labels.Network)
	}
	maps.DeleteFunc(generated, func(key, value string) bool { return value == "" || value == own[key] })
	return generated
}

// isLabelledFor reports whether old labels attach the service to the given Stellar network.
func (c *Compose) isLabelledFor(service, network string) bool {
	return slices.Contains(strings.Split(c.oldLabels[service].values[labels.Network], ","), network)
}

// droppingOldLabels returns the services whose old labels this command drops. A service keeps its labels if they
// attach it to one of the networks that can be neither converted nor connected.
func (c *Compose) droppingOldLabels(services []string, unconnectable []compose.Network) (dropping []string) {
	if !c.updatesContainers() {
		return nil
	}
	for _, name := range services {
		needsLabels := slices.ContainsFunc(unconnectable, func(n compose.Network) bool { return c.isLabelledFor(name, n.Name) })
		if !needsLabels && len(c.oldLabels[name].generatedFor(c.project, name)) > 0 {
			dropping = append(dropping, name)
		}
	}
	return dropping
}

// keepOldLabels copies the generated labels from c.oldLabels to each service's KeptLabels, so that the override file
// still contains them.
func (c *Compose) keepOldLabels(project *compose.Project) {
	for name, s := range project.Services {
		s.KeptLabels = c.oldLabels[name].generatedFor(project, name)
		project.Services[name] = s
	}
}
