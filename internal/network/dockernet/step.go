package dockernet

import (
	"fmt"
	"slices"
)

// action is the kind of a step. The values stop, start, pause, connect and disconnect are also used in Docker API
// paths.
type action string

const (
	stop        action = "stop"
	remove      action = "remove"
	create      action = "create"
	connect     action = "connect"
	disconnect  action = "disconnect"
	awaitHealth action = "wait for the health check of"
	start       action = "start"
	pause       action = "pause"
)

// step is one call of Docker's API, or a wait.
type step struct {
	action  action
	network network // for remove, create, connect and disconnect
	member  *member // for all actions except remove and create
}

func (s step) String() string {
	switch {
	case s.network.isPlaceholder():
		return fmt.Sprintf("%s the placeholder for network %s", s.action, s.network.Labels[placeholderLabel])
	case s.member == nil:
		return fmt.Sprintf("%s network %s", s.action, s.network.Name)
	case s.action == connect:
		return fmt.Sprintf("connect %s to %s", s.member.Name, s.network.Name)
	case s.action == disconnect:
		return fmt.Sprintf("disconnect %s from %.12s", s.member.Name, s.network.Name)
	}
	return fmt.Sprintf("%s %s", s.action, s.member.Name)
}

// concerns reports whether the step belongs to the replacement of the network with this name.
func (s step) concerns(name string) bool {
	if s.member != nil {
		return slices.Contains(s.member.Networks, name)
	}
	return s.network.Name == name || s.network.Labels[placeholderLabel] == name
}

// next returns the conversion's next steps, or nil if the conversion is complete. The steps may run concurrently.
//
// next has no side effects. It can resume an interrupted conversion, whatever state Docker was left in.
func (c *conversion) next(h host) []step {
	for _, phase := range []func(host) []step{c.placeholderSteps, c.stopSteps, c.removeSteps, c.createSteps, c.connectSteps, c.startSteps, c.pauseSteps} {
		if steps := phase(h); len(steps) > 0 {
			return steps
		}
	}
	return nil
}

// placeholderSteps returns a step that creates the next missing placeholder. A placeholder is a dummy network that keeps
// references to an old network ID working; see placeholderFor.
//
// Placeholders are created before any container is stopped, so a failure here causes no downtime.
func (c *conversion) placeholderSteps(h host) []step {
	for _, r := range c.Networks {
		if !r.mustRemove(h) {
			continue
		}
		current := h.networks[r.From.Name]
		for _, bound := range h.containers {
			if h.refersByID(bound.networkMode, current.ID) && !h.networks[bound.networkMode].exists() {
				return []step{{action: create, network: placeholderFor(bound.networkMode, current.Name)}}
			}
		}
	}
	return nil
}

// stopSteps returns the steps that stop containers. As in compose, a container stops before the containers that it depends
// on.
func (c *conversion) stopSteps(h host) []step {
	due := c.membersWhere(func(m *member) bool {
		if !h.container(m.ID).running {
			return false
		}
		return slices.ContainsFunc(c.Networks, func(r *replacement) bool {
			return r.mustRemove(h) && slices.Contains(m.Networks, r.From.Name)
		})
	})
	return stepsFor(stop, unblocked(due, func(m, other *member) bool { return slices.Contains(other.After, m.ID) }))
}

func (c *conversion) removeSteps(h host) []step {
	for _, r := range c.Networks {
		if r.mustRemove(h) {
			return []step{{action: remove, network: h.networks[r.From.Name]}}
		}
	}
	return nil
}

// createSteps returns at most one step, which creates the next missing network. A network that needs a specific subnet
// goes first, so that Docker cannot give its subnet to another new network.
func (c *conversion) createSteps(h host) []step {
	for _, explicitSubnet := range []bool{true, false} {
		for _, r := range c.Networks {
			missing := len(r.Targets) > 0 && !h.networks[r.From.Name].exists()
			if missing && r.stalled == "" && r.target().subnet().IsValid() == explicitSubnet {
				return []step{{action: create, network: r.target()}}
			}
		}
	}
	return nil
}

// connectSteps returns the steps that move stopped containers from a removed network to its replacement.
//
// A container is connected without being disconnected first, so that it never loses its endpoint settings. This works
// because both networks have the same name: Docker simply overwrites the container's endpoint for that name.
func (c *conversion) connectSteps(h host) (steps []step) {
	for _, r := range c.Networks {
		current := h.networks[r.From.Name]
		if !current.exists() || current.ID == r.From.ID {
			continue
		}
		for _, m := range c.Members {
			now := h.container(m.ID)
			if _, hadEndpoint := m.Endpoints[current.Name]; !hadEndpoint || now.id == "" || m.Failure != "" {
				continue
			}
			e, connected := now.endpoints[current.Name]
			stale := e.networkID != "" && e.networkID != current.ID
			key := h.endpointKey(now, r.From)
			if !connected || stale {
				steps = append(steps, step{action: connect, network: current, member: m})
			} else if key != current.Name {
				steps = append(steps, step{action: disconnect, network: defaultNetwork(key), member: m})
			}
		}
	}
	return steps
}

// startSteps returns a step for each container that can be started now. A container has to wait until its dependencies
// are running. If the compose file requires it, the container also waits for their health checks.
func (c *conversion) startSteps(h host) []step {
	due := c.membersWhere(func(m *member) bool {
		now := h.container(m.ID)
		wanted := m.Ran && !m.started && m.Failure == ""
		stopped := now.id != "" && !now.running
		return wanted && stopped && !c.isStalled(m)
	})
	var ready, awaited []*member
	for _, m := range unblocked(due, func(m, other *member) bool { return slices.Contains(m.After, other.ID) }) {
		pending := c.membersWhere(func(other *member) bool {
			return slices.Contains(m.AfterHealthy, other.ID) && h.container(other.ID).healthPending
		})
		if len(pending) == 0 {
			ready = append(ready, m)
		}
		awaited = append(awaited, pending...)
	}
	if len(ready) == 0 && len(awaited) > 0 {
		return stepsFor(awaitHealth, awaited[:1])
	}
	return stepsFor(start, ready)
}

func (c *conversion) pauseSteps(h host) []step {
	return stepsFor(pause, c.membersWhere(func(m *member) bool {
		now := h.container(m.ID)
		wanted := m.Paused && m.Failure == ""
		return wanted && now.running && !now.paused
	}))
}

func (c *conversion) membersWhere(match func(*member) bool) []*member {
	return slices.DeleteFunc(slices.Clone(c.Members), func(m *member) bool { return !match(m) })
}

// unblocked returns the containers that need not wait for any other container in the list. If a dependency cycle blocks
// every container, unblocked returns the whole list.
func unblocked(list []*member, waitsFor func(m, other *member) bool) []*member {
	free := slices.DeleteFunc(slices.Clone(list), func(m *member) bool {
		return slices.ContainsFunc(list, func(other *member) bool { return waitsFor(m, other) })
	})
	if len(free) == 0 {
		return list
	}
	return free
}

func stepsFor(a action, members []*member) (steps []step) {
	for _, m := range members {
		steps = append(steps, step{action: a, member: m})
	}
	return steps
}
