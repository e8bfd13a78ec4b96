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

// This file preserves container labels that earlier releases generated. When those releases could not convert a Docker
// network, they attached its services to Stellar through labels such as stellar.io/network. The current release
// connects the Docker network itself to Stellar, and no longer generates these labels.
//
// Until its networks are connected, a service still needs the old labels to get its Stellar interface. They are
// therefore copied into each new override file. This matters when `stellar compose` generates the file without
// connecting the service's networks:
//   - The agent is stopped.
//   - The command is for another service.

// oldLabels holds the labels that an earlier release used to attach a service to Stellar. They are read from the
// service's containers or from the saved override file.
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

// generatedFor returns the labels that an earlier release generated for a service, or nil if there are none. Networks
// that the service no longer uses are omitted from the labels.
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

// isLabelledFor reports whether the service is attached to the given Stellar network through the label
// stellar.io/network. Earlier releases generated that label (see oldLabels).
func (c *Compose) isLabelledFor(service, network string) bool {
	return slices.Contains(strings.Split(c.oldLabels[service].values[labels.Network], ","), network)
}

// droppingOldLabels returns the services that will lose the network labels set by an earlier release.
//
// `unconnectable` lists the networks that can be neither managed nor connected. A service keeps its labels if they
// refer to one of these networks.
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
