package compose

import (
	"cmp"
	"slices"
	"strings"

	"stellar.io/stellar/api"
)

// Share holds the assignment of a project's services to this machine and to other machines. Its methods make decisions,
// which Cluster carries out. The rules for starting a service are in decision.go.
type Share struct {
	line *Line
	plan *Plan // the services that compose loaded for this command
	// `whole` starts out equal to `plan`. ReadProfiles extends it to all profiles, and sets wholeKnown.
	whole      *Plan
	wholeKnown bool
	enabled    []string // the services that have an enabled profile, or no profile at all
	leftovers  []string // recorded services that were deleted from the compose file but keep their containers

	own api.Placement
	// `namesakes` describes the other machines that use this project name, possibly by coincidence. `peers` is the
	// subset that runs the project together with this machine.
	namesakes, peers []api.Placement
	all              []api.Placement // the placements of all projects in the cluster
	offline          bool            // no agent has answered, so the other machines are not known
}

// newShare builds the Share of plan's project from the placements of the whole cluster.
func newShare(plan *Plan, line *Line, all []api.Placement) *Share {
	s := &Share{plan: plan, whole: plan, enabled: plan.Services(nil, false), line: line, all: all}
	for _, p := range all {
		switch {
		case p.Project != plan.Project:
		case p.Local:
			s.own = p
		case len(p.Services) > 0 || !p.Recorded:
			s.namesakes = append(s.namesakes, p)
		}
	}
	s.peers = filter(s.namesakes, s.isPeer)
	return s
}

// ShareOf returns the Share of a project for a caller that runs no compose command.
func ShareOf(plan *Plan, all []api.Placement) *Share { return newShare(plan, &Line{}, all) }

// isPeer reports whether p belongs to the same project as this machine. p describes a project of the same name on
// another machine.
func (s *Share) isPeer(p api.Placement) bool {
	takesPart := func(p api.Placement) bool { return p.Joined || p.Up || len(p.Running) > 0 }
	switch {
	case s.sharesExternal(p):
		return true
	case s.own.Joined || s.line.Switch("join"):
		// A stopped single-machine project may have the same name by coincidence. Accept such a project only when there
		// is no better candidate.
		return takesPart(p) || !slices.ContainsFunc(s.namesakes, takesPart)
	}
	isActive := p.Up || p.Joined
	return s.own.Up && isActive
}

// sharesExternal reports whether both of these conditions hold:
//   - All networks of the local project are `external`.
//   - The remote project p uses one of these networks.
//
// Two projects of the same name then count as one project, even without --join.
func (s *Share) sharesExternal(p api.Placement) bool {
	// The error from Select is ignored, because it may concern a service that the command does not start. A later step
	// reports the relevant errors.
	need, _ := s.plan.Select(s.plan.Services(nil, false))
	usedByPeer := func(n Network) bool { return slices.Contains(p.Networks, n.Name) }
	return !s.hasOwnNetworks() && slices.ContainsFunc(need.Networks, usedByPeer)
}

func (s *Share) hasOwnNetworks() bool {
	need, _ := s.plan.Select(s.plan.Services(nil, false))
	return slices.ContainsFunc(need.Networks, func(n Network) bool { return !n.External })
}

// Split reports whether the project is, or was, on several machines.
func (s *Share) Split() bool { return s.own.Joined || len(s.peers) > 0 }

// HasPeers reports whether other machines run services of the project. If the agent is unreachable, HasPeers returns
// true for every split project.
func (s *Share) HasPeers() bool {
	assumesPeers := s.offline && s.Split()
	return len(s.peers) > 0 || assumesPeers
}

// OnlyElsewhere reports whether a service is recorded for another machine, and not for this machine.
func (s *Share) OnlyElsewhere(service string) bool {
	return !s.has(service) && s.machinesOf(service) != ""
}

// inherits reports whether this machine should claim a service whose container already exists here. It is used while
// this machine has no record of its services.
func (s *Share) inherits(service string) bool {
	// If another machine has claimed the service, the container may be left over from plain Docker. In that case,
	// require that the local project already uses Stellar's networks.
	return s.machinesOf(service) == "" || s.own.Up || slices.Contains(s.own.Running, service)
}

// keepsData reports whether a service has a volume. The compose file does not show volumes that the image declares, so
// keepsData also checks the agent's record.
func (s *Share) keepsData(service string) bool {
	return s.whole.hasVolume(service) || slices.Contains(s.own.Volumes, service)
}

// peersUnknown reports whether the list of services on other machines may be incomplete.
func (s *Share) peersUnknown() bool {
	listsNoServices := func(p api.Placement) bool { return len(p.Services) == 0 }
	return s.offline || slices.ContainsFunc(s.peers, listsNoServices)
}

// isDeleted reports whether a service is absent from the compose file. It returns false unless all profiles were
// loaded.
func (s *Share) isDeleted(service string) bool { return s.wholeKnown && !s.whole.Has(service) }

// Here returns this machine's services, including the services that the current command has added.
func (s *Share) Here() []string { return s.own.Services }

func (s *Share) has(service string) bool { return slices.Contains(s.own.Services, service) }

// machinesOf lists the other machines that a service belongs to, such as "node2 and node3". It returns "" for none.
func (s *Share) machinesOf(service string) string {
	var names []string
	for _, p := range s.peers {
		if slices.ContainsFunc(p.Services, func(name string) bool { return strings.EqualFold(name, service) }) {
			names = append(names, p.Node)
		}
	}
	return strings.Join(names, " and ")
}

// inFile filters the given services, keeping only the services in s.plan.
func (s *Share) inFile(services []string) []string {
	return slices.DeleteFunc(slices.Clone(services), func(name string) bool { return !s.plan.Has(name) })
}

// elsewhere returns a one-line message that lists the services on other machines, or "" if no other machine is known.
func (s *Share) elsewhere() string {
	var parts []string
	for _, p := range s.peers {
		services := p.Services
		// Omit the services that were deleted from the compose file.
		if known := filter(services, s.whole.Has); len(known) > 0 && s.wholeKnown {
			services = known
		}
		parts = append(parts, cmp.Or(strings.Join(services, ", "), "stopped services")+" on "+p.Node)
	}
	if len(parts) == 0 {
		return ""
	}
	return "On other machines: " + strings.Join(parts, "; ") + "."
}

// filter returns a new list of the items that match.
func filter[T any](items []T, match func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(items), func(item T) bool { return !match(item) })
}

// union returns the names of all lists, sorted and without repeats.
func union(lists ...[]string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(lists...))))
}

// without returns the names that are not excluded.
func without(names, excluded []string) []string {
	return filter(names, func(name string) bool { return !slices.Contains(excluded, name) })
}
