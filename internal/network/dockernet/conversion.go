package dockernet

import (
	"cmp"
	"fmt"
	"slices"
)

// conversion replaces some networks together, so that each container restarts once. It is stored as JSON while it lasts.
type conversion struct {
	Networks []*replacement `json:"networks"`
	Members  []*member      `json:"containers"`
}

// replacement is the part of a conversion that concerns one network.
type replacement struct {
	// From is the network before the conversion. It has only a name if the network did not exist.
	From network `json:"from"`
	// Targets begins with the network to create. The others are fallbacks. Without a target, the network is removed.
	Targets []network `json:"targets"`
	// Failure says why the preferred target was given up.
	Failure string `json:"failure,omitempty"`
	// Abandoned means that the current network stays, because a step has failed or its removal would lose something.
	Abandoned bool `json:"abandoned,omitempty"`
	// Automatic means that a round has begun the replacement. The next round retries it, so a failure is not recorded as an obstacle.
	Automatic bool `json:"automatic,omitempty"`

	// stalled is Docker's reason for rejecting every fallback after the network was removed. The execution retries later.
	stalled string
}

// member is a container that a conversion affects.
type member struct {
	ID     string `json:"id"`
	Name   string `json:"name"`
	Ran    bool   `json:"ran,omitempty"`
	Paused bool   `json:"paused,omitempty"`
	// Networks are the names of the replaced networks that the container uses, also as a sidecar.
	Networks []string `json:"networks"`
	// Endpoints are the container's own settings in these networks.
	Endpoints map[string]endpointSettings `json:"endpoints,omitempty"`
	// After has the IDs of the containers that must start first, and AfterHealthy the IDs of the containers that must be healthy too.
	After        []string `json:"after,omitempty"`
	AfterHealthy []string `json:"afterHealthy,omitempty"`
	// Failure says why the conversion has given up on this container.
	Failure string `json:"failure,omitempty"`

	// started keeps a container that exits by itself from being started again and again. The field is not stored,
	// because a reboot or a restart of dockerd stops the containers that have been started.
	started bool
}

// replace returns the replacement of a network by the first target that works. The last fallback is the network as it was.
func replace(from network, targets ...network) *replacement {
	if from.exists() && len(targets) > 0 {
		targets = append(targets, restorationsOf(from)...)
	}
	return &replacement{From: from, Targets: targets}
}

// restorationsOf returns the targets that bring back a removed network.
func restorationsOf(n network) []network {
	if n.isManaged() {
		return []network{n}
	}
	return []network{n, n.withAnySubnet()}
}

// target returns the network to create, or the zero value if there is none.
func (r *replacement) target() network {
	if len(r.Targets) == 0 {
		return network{}
	}
	return r.Targets[0]
}

// fallBack gives up the present target. A network that existed before the conversion is never given up.
func (r *replacement) fallBack(reason string) {
	r.Targets, r.Failure = r.Targets[1:], cmp.Or(r.Failure, reason)
	if len(r.Targets) == 0 && r.From.exists() {
		r.Targets, r.stalled = restorationsOf(r.From), reason
	}
}

func (r *replacement) abandon(reason string) {
	r.Abandoned, r.Failure = true, cmp.Or(r.Failure, reason)
}

// isStalled reports whether a container waits for a network that Docker cannot create at present.
func (c *conversion) isStalled(m *member) bool {
	return slices.ContainsFunc(c.Networks, func(r *replacement) bool { return r.stalled != "" && slices.Contains(m.Networks, r.From.Name) })
}

// mustRemove reports whether Docker has a network of this name that is in the way.
func (r *replacement) mustRemove(h host) bool {
	current := h.networks[r.From.Name]
	return current.exists() && !r.Abandoned && !current.satisfies(r.target())
}

func (c *conversion) member(id string) *member {
	if i := slices.IndexFunc(c.Members, func(m *member) bool { return m.ID == id }); i >= 0 {
		return c.Members[i]
	}
	return nil
}

// lacksMembers reports whether a network that must be removed has a container that addMembers has not recorded,
// or has recorded as stopped. Users may create and start containers during a conversion.
func (c *conversion) lacksMembers(h host) bool {
	for _, r := range c.Networks {
		if !r.mustRemove(h) {
			continue
		}
		for _, affected := range h.affected(h.networks[r.From.Name]) {
			m := c.member(affected.id)
			if m == nil || !slices.Contains(m.Networks, r.From.Name) {
				return true
			}
			if affected.running && !m.Ran {
				return true
			}
		}
	}
	return false
}

// addMembers records the containers of the networks that must be removed. It needs the result of daemon.inspect.
func (c *conversion) addMembers(h host) {
	for _, r := range c.Networks {
		if !r.mustRemove(h) {
			continue
		}
		current := h.networks[r.From.Name]
		obstacle := cmp.Or(temporaryObstacle(h, current), containerObstacle(h, current, r.target()))
		if len(r.Targets) == 0 && len(h.members(current)) > 0 {
			obstacle = "a container uses it"
		}
		if obstacle != "" {
			r.abandon(obstacle)
			continue
		}
		for _, affected := range h.affected(current) {
			c.addMember(h, affected, current)
		}
	}
}

func (c *conversion) addMember(h host, affected container, n network) {
	m := c.member(affected.id)
	if m == nil {
		m = &member{ID: affected.id, Name: affected.name, Paused: affected.paused}
		for _, other := range h.containers {
			condition := affected.dependencyOn(other)
			if condition != "" || affected.sharesNamespaceOf(other) {
				m.After = append(m.After, other.id)
			}
			if condition == "service_healthy" {
				m.AfterHealthy = append(m.AfterHealthy, other.id)
			}
		}
		c.Members = append(c.Members, m)
	}
	m.Ran = m.Ran || affected.running
	if slices.Contains(m.Networks, n.Name) {
		return
	}
	m.Networks = append(m.Networks, n.Name)
	if key := h.endpointKey(affected, n); key != "" {
		if m.Endpoints == nil {
			m.Endpoints = map[string]endpointSettings{}
		}
		m.Endpoints[n.Name] = affected.endpoints[key].settings
	}
}

// reviewNewNetworks checks the networks that have been created since the conversion began. It reports whether it has
// changed the conversion.
func (c *conversion) reviewNewNetworks(h host) (changed bool) {
	for _, r := range c.Networks {
		created := h.networks[r.From.Name]
		usesDefault := r.target().isManaged() && r.target().EnableIPv6 == nil
		switch {
		case !created.exists() || created.ID == r.From.ID:
			continue
		case !created.isManaged() && r.mustRemove(h):
			r.abandon("another program has created it during the conversion")
		case usesDefault && created.isManaged() && created.hasIPv6():
			r.fallBack("Docker gives each new network IPv6") // Compose then creates a plain network, in which IPv6 works.
		default:
			continue
		}
		changed = true
	}
	return changed
}

// fail changes the conversion so that it avoids a step which Docker keeps rejecting.
func (c *conversion) fail(s step, h host, cause error) {
	reason := fmt.Sprintf("Docker cannot %s: %v", s, cause)
	rollingBack := false
	for _, r := range c.Networks {
		if !s.concerns(r.From.Name) {
			continue
		}
		switch {
		case s.action == stop || s.action == remove || s.network.isPlaceholder():
			if r.mustRemove(h) {
				r.abandon(reason)
			}
		case s.action == create:
			r.fallBack(reason)
		case s.action != pause && r.Failure == "" && r.target().isManaged():
			r.fallBack(reason)
		}
		rollingBack = rollingBack || r.mustRemove(h)
	}
	if s.member != nil && s.action != stop && !rollingBack {
		s.member.Failure = reason
	}
}
