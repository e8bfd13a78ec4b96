package inventory

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/api"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/engine/docker/dockerstate"
	"stellar.io/stellar/internal/engine/nerdctl/nerdctlstate"
	"stellar.io/stellar/ipam"
)

// containerdContainers returns the containers of nerdctl, ctr and other direct clients of containerd.
func (s *scan) containerdContainers(ctx context.Context) (list []Container, err error) {
	names := s.Agent.Containers()
	// Add the containers that are known only by their network endpoints. After a restart, the agent knows the endpoints
	// before it has inspected their containers.
	for key, own := range s.endpoints {
		if _, known := names[key]; !known && own[0].Owner.Kind == ipam.OwnerContainer {
			names[key] = ""
		}
	}
	for key, name := range names {
		if !s.mayCover(key, name) {
			continue
		}
		record, err := s.Containerd.Look(ctx, key)
		if errors.Is(err, events.ErrNotFound) {
			continue
		}
		if err != nil {
			return list, err
		}
		if c := fromContainerd(&record); record.Docker == nil && s.covers(c) {
			list = append(list, s.complete(c))
		}
	}
	return list, nil
}

// mayCover is a cheap filter that saves lookups in containerd. It returns false for a container that
// containerdContainers need not list. The name argument is empty unless nerdctl or Docker created the container.
func (s *scan) mayCover(key events.Key, name string) bool {
	if dockerstate.PlainNamespace(key.Namespace) == dockerstate.Namespace {
		return false
	}
	if own := s.endpoints[key]; len(own) > 0 {
		return !own[0].NamesKnown || s.match(own[0].Names.Project)
	}
	return name != ""
}

func fromContainerd(record *events.Container) Container {
	label := func(key string) string { return labels.OfUser(record, labels.Trust{Prior: true}, key) }
	c := Container{
		Key: record.Key, Status: containerdStatus(record), Name: cmp.Or(label(nerdctlstate.Name), record.ID),
		Image: record.Image, Created: record.Created, Labels: record.Labels, PlainEngine: record.CNI && !declines(label(labels.Network)),
	}
	c.Project, c.Service = nerdctlstate.ComposeService(label)
	var exposed map[string]struct{}
	_ = json.Unmarshal([]byte(label(nerdctlstate.ExposedPorts)), &exposed) // Without the label, no port is known.
	c.ExposedPorts = slices.Sorted(maps.Keys(exposed))
	var networks []string
	_ = json.Unmarshal([]byte(label(nerdctlstate.Networks)), &networks) // Only nerdctl sets this label.
	for _, network := range networks {
		if owner, ok := strings.CutPrefix(network, "container:"); ok {
			c.NetworkOf = owner
		}
	}
	return c
}

// containerdStatus derives a container's Status from its containerd task and labels. It has no side effects.
func containerdStatus(c *events.Container) Status {
	if c.Task != nil && c.Task.Status != events.TaskStopped {
		return liveTaskStatus(c)
	}
	status := Status{ExitCode: int(c.ExitStatus)}
	stoppedByUser, wasStarted := c.Labels[nerdctlstate.ExplicitlyStopped]
	policy := labels.RestartPolicyOf(c)
	restartedByAgent := policy.Active && !policy.OnFailure
	switch {
	case stoppedByUser == "true":
		status.State = api.ServiceStopped
	case c.Task == nil && !wasStarted:
		status.State = api.ServiceCreated
	case labels.RestartedByContainerd(c) || restartedByAgent:
		status.State = api.ServiceRestarting
	case c.Task == nil: // containerd forgets the task and its exit code at a reboot.
		status.State, status.Reason = api.ServiceStopped, "its exit code is not known"
	case c.ExitStatus == 0:
		status.State = api.ServiceCompleted
	default:
		status.State = api.ServiceCrashed
	}
	return status
}

func liveTaskStatus(c *events.Container) Status {
	switch c.Task.Status {
	case events.TaskCreated:
		return Status{State: api.ServiceCreated}
	case events.TaskPaused:
		return Status{State: api.ServicePaused}
	case events.TaskRunning:
		return Status{State: api.ServiceRunning, Health: nerdctlHealth(c.Labels[nerdctlstate.HealthState])}
	}
	return Status{State: api.ServiceUnknown, Reason: "containerd does not report the state of its task"}
}

// nerdctlHealth reads the label that nerdctl writes after each health check.
func nerdctlHealth(label string) api.ServiceHealth {
	var state struct{ Status api.ServiceHealth }
	_ = json.Unmarshal([]byte(label), &state) // The label is missing until the first check has run.
	switch state.Status {
	case api.HealthStarting, api.HealthHealthy, api.HealthUnhealthy:
		return state.Status
	}
	return ""
}
