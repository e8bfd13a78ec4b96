package inventory

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/api"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/base/labelspec"
	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/enginestate/nerdctlstate"
	"stellar.io/stellar/ipam"
)

// containerdContainers returns the containers of nerdctl, ctr and other direct clients of containerd.
func (s *scan) containerdContainers(ctx context.Context) (list []Container, err error) {
	names := s.Agent.Containers()
	// Just after a restart, the agent's container list can be incomplete. The network endpoints are already known, so
	// use them to add the missing containers.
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
		if record.Docker != nil {
			continue
		}
		c := s.fromContainerd(&record)
		if c.Mode != "" {
			s.sharing = append(s.sharing, c)
		}
		if s.covers(c) {
			list = append(list, s.complete(c))
		}
	}
	return list, nil
}

// mayCover reports whether a container might belong in the inventory. This cheap check saves lookups in containerd.
func (s *scan) mayCover(key events.Key, name string) bool {
	if dockerstate.PlainNamespace(key.Namespace) == dockerstate.Namespace {
		return false
	}
	if own := s.endpoints[key]; len(own) > 0 {
		return !own[0].NamesKnown || s.match(own[0].Names.Project)
	}
	// Only containers created by nerdctl or Docker have a name.
	return name != ""
}

func (s *scan) fromContainerd(record *events.Container) Container {
	label := func(key string) string { return labels.OfUser(record, labels.Trust{Prior: true}, key) }
	c := Container{
		Key: record.Key, Status: containerdStatus(record), Name: cmp.Or(label(nerdctlstate.Name), record.ID),
		Image: record.Image, Created: record.Created, Labels: record.Labels, PlainEngine: record.CNI && !labelspec.Declines(label(labels.Network), s.networks),
	}
	c.Stateless = len(record.WritableMounts) == 0
	c.Project, c.Service = nerdctlstate.ComposeService(label)
	var exposed map[string]struct{}
	// If the label is missing, Unmarshal fails and the port list stays empty.
	_ = json.Unmarshal([]byte(label(nerdctlstate.ExposedPorts)), &exposed)
	c.ExposedPorts = slices.Sorted(maps.Keys(exposed))
	var networks []string
	// Only nerdctl's containers have this label. For other containers, Unmarshal fails and the list stays empty.
	_ = json.Unmarshal([]byte(label(nerdctlstate.Networks)), &networks)
	for _, network := range networks {
		if mode := workload.NetworkMode(network); mode == workload.ModeHost || mode.Container() != "" {
			c.Mode = mode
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
	// The label is empty before the first health check. Unmarshal then fails, and the function returns "".
	_ = json.Unmarshal([]byte(label), &state)
	switch state.Status {
	case api.HealthStarting, api.HealthHealthy, api.HealthUnhealthy:
		return state.Status
	}
	return ""
}
