package dockernet

import (
	"cmp"
	"fmt"
	"slices"
)

// conversion replaces several Docker networks in one operation, so that each container restarts only once. It is saved
// as JSON until it completes.
type conversion struct {
	Networks []*replacement `json:"networks"`
	Members  []*member      `json:"containers"`
}

// replacement is the part of a conversion that concerns one network.
type replacement struct {
	// From is the network before the conversion. If the network did not exist, only From.Name is set.
	From network `json:"from"`
	// Targets lists the network to create, followed by fallbacks to try if that fails. If Targets is empty, the old
	// network is only removed.
	Targets []network `json:"targets"`
	// Failure says why the preferred target was given up.
	Failure string `json:"failure,omitempty"`
	// Abandoned is true if the agent has given up on this replacement, and leaves the existing network in place. That
	// happens if a Docker call keeps failing, or if removing the network would harm a container.
	Abandoned bool `json:"abandoned,omitempty"`
	// Automatic is true if background maintenance (Keeper.round) started the replacement. An automatic replacement
	// affects no containers. If it fails, the error is not saved in record.Obstacle, because that would prevent
	// retries.
	Automatic bool `json:"automatic,omitempty"`
	// ReplaceableMACs is copied from api.DockerConversion.
	ReplaceableMACs []string `json:"replaceableMACs,omitempty"`

	// stalled is Docker's error when the replacement is stuck: the old network is gone, and no new network could be
	// created. The creation is retried later.
	stalled string
}

// member is a container that a conversion affects.
type member struct {
	ID     string `json:"id"`
	Name   string `json:"name"`
	Ran    bool   `json:"ran,omitempty"`
	Paused bool   `json:"paused,omitempty"`
	// Networks lists the networks whose replacement affects this container. The list includes networks that the
	// container uses indirectly, by sharing another container's namespace.
	Networks []string `json:"networks"`
	// Endpoints maps the name of each replaced network to the container's endpoint settings in that network.
	Endpoints map[string]endpointSettings `json:"endpoints,omitempty"`
	// After lists the IDs of the containers that must start before this container. AfterHealthy lists the subset that
	// must also be healthy first.
	After        []string `json:"after,omitempty"`
	AfterHealthy []string `json:"afterHealthy,omitempty"`
	// Failure says why the conversion has given up on this container.
	Failure string `json:"failure,omitempty"`

	// started is true once the conversion has started the container. This prevents a restart loop if the container then
	// exits. The field is not saved: after a reboot or a dockerd restart, the container needs another start.
	started bool
}

// replace returns a plan to replace a Docker network. The targets are candidates for the new network, in order of
// preference. Without targets, the old network is only removed.
func replace(from network, targets ...network) *replacement {
	if from.exists() && len(targets) > 0 {
		// As a last resort, recreate the old network.
		targets = append(targets, restorationsOf(from)...)
	}
	return &replacement{From: from, Targets: targets}
}

// restorationsOf returns the network definitions to try, in order, when the removed network n has to be restored. The
// first is an exact copy. For an ordinary Docker network, a second definition lets Docker pick the subnet, in case the
// old subnet is no longer free.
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

// fallBack moves on to the next candidate in r.Targets after the current candidate has failed.
func (r *replacement) fallBack(reason string) {
	r.Targets, r.Failure = r.Targets[1:], cmp.Or(r.Failure, reason)
	if len(r.Targets) == 0 && r.From.exists() {
		// Every candidate has failed. Try again later to restore the old network.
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

// mustRemove reports whether the existing Docker network still has to be removed, because it does not match the target.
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

// lacksMembers reports whether c.Members is out of date. A user can create or start a container while the conversion is
// running. If the container's network is about to be removed, the conversion must record that container first.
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

// addMembers records the containers of the networks that must be removed. daemon.inspect must have filled in h.
func (c *conversion) addMembers(h host) {
	for _, r := range c.Networks {
		if !r.mustRemove(h) {
			continue
		}
		current := h.networks[r.From.Name]
		obstacle := cmp.Or(temporaryObstacle(h, current), containerObstacle(h, current, r.target(), r.ReplaceableMACs)).reason
		mustBeEmpty := r.Automatic || len(r.Targets) == 0
		if mustBeEmpty && len(h.members(current)) > 0 {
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

// reviewNewNetworks adjusts the plan if a newly created Docker network is not as expected. It reports whether the plan
// has changed.
func (c *conversion) reviewNewNetworks(h host) (changed bool) {
	for _, r := range c.Networks {
		created := h.networks[r.From.Name]
		usesDefault := r.target().isManaged() && r.target().EnableIPv6 == nil
		switch {
		case !created.exists() || created.ID == r.From.ID:
			continue
		case !created.isManaged() && r.mustRemove(h):
			r.abandon("another program has created it in the meantime")
		case usesDefault && created.isManaged() && created.hasIPv6():
			// dockerd has enabled IPv6 by default, but Stellar-managed networks do not support IPv6. Give up, so that
			// compose creates an ordinary Docker network instead.
			r.fallBack("Docker gives each new network IPv6")
		case usesDefault && created.isManaged() && created.settings().Restriction() != "":
			// The option comes from default-network-opts in daemon.json.
			r.fallBack(created.settings().Restriction())
		default:
			continue
		}
		changed = true
	}
	return changed
}

// fail changes the plan after Docker has repeatedly rejected the step s:
//   - If the old network cannot be emptied or removed, or its placeholder cannot be created, the old network stays.
//   - If the new network cannot be created, the conversion tries the next fallback in replacement.Targets. It does the
//     same if a container cannot connect to a new managed network or start in it.
//   - If a container's step fails and no fallback applies, the conversion gives up on that container.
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
