package compose

import (
	"cmp"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/project"
)

// LocalServices determines which of a compose project's services run on this machine. Its inputs are the compose file,
// the command line, and each machine's saved service list (api.Placement).
//
// LocalServices only makes decisions; Cluster carries them out. The rules for starting a service are in decision.go.
type LocalServices struct {
	line *Line
	plan *Plan // the services that compose loaded for this command
	// whole is the plan for the entire compose file, including the services of disabled profiles. Cluster.ReadProfiles
	// loads it and sets wholeKnown. Until then, whole is the same as plan.
	whole      *Plan
	wholeKnown bool
	enabled    []string // the services that have an enabled profile, or no profile at all
	leftovers  []string // recorded services that were deleted from the compose file but keep their containers
	// reportedStateless says which services keep no data, for the services that peers without a record have reported.
	reportedStateless map[string]bool

	command project.Command
	project project.Project
	own     *api.Placement  // points to project.Own
	all     []api.Placement // the placements of all projects in the cluster
	offline bool            // no agent has answered, so the other machines are not known
}

// newLocalServices builds the LocalServices of plan's project from the placements of the whole cluster.
func newLocalServices(plan *Plan, line *Line, all []api.Placement) *LocalServices {
	s := &LocalServices{plan: plan, whole: plan, enabled: plan.Services(nil, false), line: line, all: all}
	// The error from Select is ignored, because it may concern a service that the command does not start. A later step
	// reports the relevant errors.
	need, _ := plan.Select(s.networkUsers())
	command := project.Command{Join: line.Switch("join"), OwnNetworks: s.hasOwnNetworks()}
	for _, n := range need.Networks {
		command.Networks = append(command.Networks, n.Name)
	}
	s.resolve(command)
	return s
}

// resolve works out which machines share the project once the command has run.
func (s *LocalServices) resolve(command project.Command) {
	s.command, s.project = command, project.ForCommand(project.Local(s.plan.Project, s.all), s.all, command)
	s.own = &s.project.Own
}

// LocalServicesOf returns a project's LocalServices. Use it outside `stellar compose`, where there is no compose
// command line. So the result shows the machines that share the project now, and predicts no join.
func LocalServicesOf(plan *Plan, all []api.Placement) *LocalServices {
	return newLocalServices(plan, &Line{}, all)
}

// networkUsers returns the services, and the jobs that the command may run or schedule.
func (s *LocalServices) networkUsers() []string {
	return union(s.plan.Services(nil, false), s.plan.Services(s.line.Services(), true), s.plan.scheduledJobs())
}

func (s *LocalServices) hasOwnNetworks() bool {
	need, _ := s.plan.Select(s.networkUsers())
	return slices.ContainsFunc(need.Networks, func(n Network) bool { return !n.External })
}

// Split reports whether the project is, or was, on several machines.
func (s *LocalServices) Split() bool { return s.project.Split() }

// HasPeers reports whether other machines run services of the project. If the agent is unreachable, HasPeers returns
// true for every split project.
func (s *LocalServices) HasPeers() bool {
	assumesPeers := s.offline && s.Split()
	return len(s.project.Peers()) > 0 || assumesPeers
}

// OnlyElsewhere reports whether a service is recorded for another machine, and not for this machine.
func (s *LocalServices) OnlyElsewhere(service string) bool { return s.project.OnlyElsewhere(service) }

// keepsData reports whether a service has a volume. The compose file does not show volumes that the image declares, so
// keepsData also checks the agent's record.
func (s *LocalServices) keepsData(service string) bool {
	return s.whole.hasVolume(service) || slices.Contains(s.own.Volumes, service)
}

// peersUnknown reports whether the list of services on other machines may be incomplete.
func (s *LocalServices) peersUnknown() bool {
	listsNoServices := func(p api.Placement) bool { return len(p.Services) == 0 }
	return s.offline || slices.ContainsFunc(s.project.Peers(), listsNoServices)
}

// isDeleted reports whether a service is absent from the compose file, or has become a job. It returns false unless
// all profiles were loaded.
func (s *LocalServices) isDeleted(service string) bool {
	return s.wholeKnown && !s.whole.isService(service)
}

// Here returns this machine's services, including the services that the current command has added.
func (s *LocalServices) Here() []string { return s.own.Services }

func (s *LocalServices) has(service string) bool { return s.project.Has(service) }

// machinesOf lists the other machines that a service belongs to, such as "node2 and node3". It returns "" for none.
func (s *LocalServices) machinesOf(service string) string {
	return strings.Join(s.project.HomeOf(service), " and ")
}

// inFile filters the given services, keeping only the services in s.plan.
func (s *LocalServices) inFile(services []string) []string {
	return slices.DeleteFunc(slices.Clone(services), func(name string) bool { return !s.plan.Has(name) })
}

// elsewhere returns a one-line message that lists the services on other machines, or "" if no other machine is known.
func (s *LocalServices) elsewhere() string {
	var parts []string
	for _, p := range s.project.Peers() {
		services := p.Services
		// Omit the services that were deleted from the compose file.
		if known := filter(services, s.whole.isService); len(known) > 0 && s.wholeKnown {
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
