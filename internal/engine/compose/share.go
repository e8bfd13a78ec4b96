package compose

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
)

// Share is this machine's share of a project, and what the other machines have. The methods in this file decide; those in record.go act.
type Share struct {
	plan *Plan
	line *Line
	own  api.Placement
	// namesakes are the other machines with a project of this name, and peers those on which it is the same project.
	namesakes, peers []api.Placement
	all              []api.Placement // of the whole cluster
	offline          bool            // no agent has answered, so the other machines are not known
}

// newShare picks the project out of the cluster's placements.
func newShare(plan *Plan, line *Line, all []api.Placement) *Share {
	s := &Share{plan: plan, line: line, all: all}
	for _, p := range all {
		switch {
		case p.Project != plan.Project:
		case p.Local:
			s.own = p
		case len(p.Services) > 0 || !p.Recorded:
			s.namesakes = append(s.namesakes, p)
		}
	}
	joined := line.Switch("join") || s.own.Joined || s.own.Recorded && slices.ContainsFunc(s.namesakes, func(p api.Placement) bool { return p.Joined })
	for _, p := range s.namesakes {
		if joined || s.own.Up && p.Up || s.sharesExternal(p) {
			s.peers = append(s.peers, p)
		}
	}
	return s
}

// sharesExternal reports whether a project without networks of its own meets p's in an external one. It needs no --join.
func (s *Share) sharesExternal(p api.Placement) bool {
	need, _ := s.plan.Select(s.plan.Services(nil, false)) // its caller reports the errors of the selected services
	return !s.hasOwnNetworks() && slices.ContainsFunc(need.Networks, func(n Network) bool { return slices.Contains(p.Networks, n.Name) })
}

func (s *Share) hasOwnNetworks() bool {
	need, _ := s.plan.Select(s.plan.Services(nil, false))
	return slices.ContainsFunc(need.Networks, func(n Network) bool { return !n.External })
}

// Split reports whether the project is, or was, on several machines.
func (s *Share) Split() bool { return s.own.Joined || len(s.peers) > 0 }

// Here returns this machine's services, with those that a command has just added.
func (s *Share) Here() []string { return s.own.Services }

func (s *Share) has(service string) bool { return slices.Contains(s.own.Services, service) }

// machinesOf names the other machines that have a service, "" for none.
func (s *Share) machinesOf(service string) string {
	var names []string
	for _, p := range s.peers {
		if slices.ContainsFunc(p.Services, func(name string) bool { return strings.EqualFold(name, service) }) {
			names = append(names, p.Node)
		}
	}
	return strings.Join(names, " and ")
}

// inFile returns those of the services that the plan has.
func (s *Share) inFile(services []string) []string {
	return slices.DeleteFunc(slices.Clone(services), func(name string) bool { return !s.plan.Has(name) })
}

// elsewhere says in one line where the other services are, "" if no other machine is known.
func (s *Share) elsewhere() string {
	var parts []string
	for _, p := range s.peers {
		services := p.Services
		if known := s.inFile(services); len(known) > 0 && len(s.line.Services()) == 0 { // without those that have left the file
			services = known
		}
		parts = append(parts, cmp.Or(strings.Join(services, ", "), "stopped services")+" on "+p.Node)
	}
	if len(parts) == 0 {
		return ""
	}
	return "On other machines: " + strings.Join(parts, "; ") + "."
}

// decision is what a command that creates containers does on this machine.
type decision struct {
	services []string // to start, sorted
	change   api.PlacementChange
	notes    []string
	warnings []string
	copies   []string // new copies of services that have a volume on another machine
}

// decide selects the services. It starts a second copy of a service only if the command line names that
// service, or is a first --join without names.
func (s *Share) decide() (d decision, err error) {
	named, join := s.inFile(s.line.Services()), s.line.Switch("join")
	if i := slices.IndexFunc(s.namesakes, func(p api.Placement) bool { return p.Joined }); i >= 0 && !s.Split() && s.hasOwnNetworks() {
		return d, api.Errorf(api.CodeConflict, "%w: %s has services on %s", ipam.ErrProjectElsewhere, s.plan.Project, s.namesakes[i].Node).
			WithHint("add --join to run it on this machine too, or give an unrelated project another name with -p")
	}
	first := !s.own.Joined && (join || !s.hasOwnNetworks())
	if first && s.Split() && len(named) > 0 && s.own.Recorded && !s.own.Up && len(s.own.Running) == 0 && join {
		s.own.Services, d.change.Replace = nil, true // they are left from a time when the project was only here
	}
	switch {
	case len(s.line.Services()) > len(named): // the engine reports the unknown service
		return decision{services: named}, nil
	case !s.Split() || len(named) == 0 && first && len(s.own.Services) == 0:
		d.services = s.plan.Services(named, !s.line.Switch("no-deps"))
	default:
		if d.services, d.notes, err = s.selectHere(named); err != nil {
			return d, err
		}
	}
	placed := d.services
	if run := s.line.OneOff(); run != nil {
		placed, named = slices.DeleteFunc(slices.Clone(placed), func(name string) bool { return name == run.Service }), nil
	}
	for _, name := range placed {
		if machines := s.machinesOf(name); machines != "" && !s.has(name) {
			d.notes = append(d.notes, fmt.Sprintf("Service %s is on %s too. To move it here, type there: stellar compose down %[1]s", name, machines))
			if s.plan.hasVolume(name) {
				d.copies = append(d.copies, name)
				d.warnings = append(d.warnings, fmt.Sprintf("service %s keeps its data on %s; this copy starts with an empty or old volume, and shares the name %[1]s", name, machines))
			}
		}
	}
	if !s.own.Recorded {
		placed = slices.Concat(placed, s.own.Services)
	}
	d.change.Project, d.change.Joined, d.change.Add, d.change.Named = s.plan.Project, s.Split(), placed, named
	d.change.Volumes = slices.DeleteFunc(slices.Clone(placed), func(name string) bool { return !s.plan.hasVolume(name) })
	return d, nil
}

// selectHere returns the services to start in a project on several machines: this machine's if none is
// named, and else the named ones with the dependencies that belong here.
func (s *Share) selectHere(named []string) (services, notes []string, err error) {
	unknown := s.offline || slices.ContainsFunc(s.peers, func(p api.Placement) bool { return len(p.Services) == 0 })
	services, missing := slices.Clone(named), []string(nil)
	if len(named) == 0 {
		services, missing = s.inFile(s.own.Services), s.plan.Services(nil, false)
	}
	for i := 0; i < len(services) && len(named) > 0; i++ {
		for _, dep := range s.plan.Dependencies(services[i], s.plan.Services(nil, false)) {
			machines, isOwner := s.machinesOf(dep.Service), dep.Service == s.plan.Owner(services[i])
			switch {
			case slices.Contains(services, dep.Service) || s.line.Switch("no-deps") && !isOwner:
			case s.has(dep.Service) || machines == "" && (isOwner || !unknown && !slices.Contains(s.own.Removed, dep.Service)):
				services = append(services, dep.Service)
			case isOwner:
				return nil, nil, api.Errorf(api.CodeConflict, "service %s shares the network of %s, which is on %s", services[i], dep.Service, machines).
					WithHint(fmt.Sprintf("start it there, or start both here: `stellar compose up -d %s %s`", dep.Service, services[i]))
			default:
				missing = append(missing, dep.Service)
			}
		}
	}
	if line := s.elsewhere(); line != "" && s.line.Verb != "run" {
		notes = append(notes, line)
	}
	missing = slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(missing))), func(name string) bool { return s.has(name) || s.machinesOf(name) != "" })
	switch list := strings.Join(missing, " "); {
	case len(missing) > 0 && unknown:
		notes = append(notes, fmt.Sprintf("Not started here: %s. If no other machine has that, type: stellar compose up -d %s", strings.Join(missing, ", "), list))
	case len(missing) > 0:
		notes = append(notes, fmt.Sprintf("No machine has %s. To start that here, type: stellar compose up -d %s", strings.Join(missing, ", "), list))
	}
	return slices.Sorted(slices.Values(services)), notes, nil
}
