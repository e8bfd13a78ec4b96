package directory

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

// addContainerd adds the containers of nerdctl, ctr and other direct clients of containerd. After an error, it adds none.
func (s *scan) addContainerd(ctx context.Context, now *Snapshot) error {
	names := s.Names()
	// Just after a restart, the agent's container list can be incomplete. The network endpoints are already known, so
	// use them to add the missing containers.
	for key, own := range s.endpoints {
		if _, known := names[key]; !known && own[0].Owner.Kind == ipam.OwnerContainer {
			names[key] = ""
		}
	}
	var covered []Container
	read := map[events.Key]Container{}
	for key, name := range names {
		if !s.mayCover(key, name) {
			continue
		}
		c, err := s.look(ctx, key)
		if err == nil && s.covers(c) {
			c.Labels, err = s.cfg.Containerd.AllLabels(ctx, key)
		}
		if errors.Is(err, events.ErrNotFound) {
			continue
		}
		if err != nil {
			return err
		}
		read[key] = c
		if s.covers(c) {
			covered = append(covered, c)
		}
	}
	now.Containers, now.Sharing = append(now.Containers, covered...), s.sharing(ctx, read)
	return nil
}

// look reads a container from containerd, with only the labels that the agent uses. It does not find Docker's containers.
func (s *scan) look(ctx context.Context, key events.Key) (Container, error) {
	record, err := s.cfg.Containerd.Look(ctx, key)
	if err != nil {
		return Container{}, err
	}
	if record.Docker != nil {
		return Container{}, events.ErrNotFound
	}
	return s.complete(s.fromContainerd(&record)), nil
}

// sharing returns Snapshot.Sharing, given the containers that the scan has read.
func (s *scan) sharing(ctx context.Context, read map[events.Key]Container) []Container {
	found := map[events.Key]Container{}
	for key, c := range read {
		if c.Mode != "" {
			found[key] = c
		}
		if c.Mode.Container() == "" {
			continue
		}
		if main, wasRead := read[c.MainKey()]; wasRead {
			found[main.Key] = main
		} else if main, err := s.look(ctx, c.MainKey()); err == nil { // The main container may have been removed.
			found[main.Key] = main
		}
	}
	return slices.DeleteFunc(slices.Collect(maps.Values(found)), func(c Container) bool { return !c.Running })
}

// mayCover reports whether a container might belong in the Snapshot. This cheap check saves lookups in containerd.
func (s *scan) mayCover(key events.Key, name string) bool {
	if dockerstate.PlainNamespace(key.Namespace) == dockerstate.Namespace {
		return false
	}
	if own := s.endpoints[key]; len(own) > 0 {
		label, isKnown := serviceLabelOf(own)
		return !isKnown || s.wanted(own[0].Names.Project, label)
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
	c.Running, c.Stateless = c.State == api.ServiceRunning, len(record.WritableMounts) == 0
	c.ServiceLabel = cmp.Or(label(labels.Service), record.Annotations[labels.Service])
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
