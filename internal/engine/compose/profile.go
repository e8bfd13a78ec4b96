package compose

import (
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/workload"
)

// HasProfiles reports whether any service has a profile.
func (p *Plan) HasProfiles() bool { return slices.ContainsFunc(p.Services(nil, false), p.hasProfile) }

func (p *Plan) hasProfile(service string) bool { return len(p.profilesOf(service)) > 0 }

// profilesOf returns the profiles of the services, sorted.
func (p *Plan) profilesOf(services ...string) (profiles []string) {
	for _, name := range filter(services, p.Has) {
		profiles = union(profiles, p.services[name].Config.Profiles)
	}
	return profiles
}

// ByProfiles reports whether the user assigns services to machines with compose profiles. In that case this machine
// runs the services that its enabled profiles select. It returns false if the profiles only enable optional services.
func (s *Share) ByProfiles() bool {
	disabled := without(s.whole.Services(nil, false), s.enabled)
	if len(disabled) == 0 || slices.ContainsFunc(s.enabled, s.isExcludedByName) {
		return false
	}
	withProfile := filter(s.enabled, s.whole.hasProfile)
	allHaveProfiles := len(withProfile) == len(s.enabled)
	profilesSeparateMachines := len(withProfile) > 0 && slices.ContainsFunc(disabled, s.OnlyElsewhere)
	return allHaveProfiles || profilesSeparateMachines
}

// isExcludedByName reports whether the user has kept a service off this machine, either with `down SERVICE` or by
// starting only other services by name.
func (s *Share) isExcludedByName(service string) bool {
	if s.has(service) {
		return false
	}
	leftToOthers := !s.Split() || s.homeOf(service) != ""
	namedOnlyOthers := len(s.own.Named) > 0 && leftToOthers
	return slices.Contains(s.own.Removed, service) || namedOnlyOthers
}

// chooseByProfiles returns the services that the enabled profiles select. It returns an error if the selection suggests
// that .env is missing, or was copied from another machine.
func (s *Share) chooseByProfiles() (services []string, err error) {
	for _, name := range s.enabled {
		switch verdict := s.verdict(name); {
		case verdict == workload.Stray:
			return nil, api.Errorf(api.CodeConflict, "the enabled profiles select %s, which keeps its data on %s; nothing was changed", name, s.homeOf(name)).
				WithHint(s.profilesHint() + "; to start a copy on an empty or old volume, type `stellar compose up -d " + name + "`")
		case verdict == workload.Adopted && s.peersUnknown() && s.whole.hasVolume(name):
		// Skip the service. No machine is known to run it, but the service list of some machine is unavailable, and
		// that machine may hold the service's data.
		default:
			services = append(services, name)
		}
	}
	if len(s.enabled) == 0 && len(s.own.Services) == 0 {
		return nil, api.Errorf(api.CodeInvalid, "the enabled profiles select no service").WithHint(s.profilesHint())
	}
	isNew := func(name string) bool { return s.verdict(name) == workload.Adopted && !s.peersUnknown() }
	onlyNew := len(services) > 0 && len(filter(services, isNew)) == len(services)
	if onlyNew || slices.ContainsFunc(services, s.has) {
		return services, nil
	}
	return services, s.requireLocalProfile()
}

// requireLocalProfile returns an error if the compose file still has a service that is recorded for this machine. It is
// called when a command has selected none of this machine's services.
func (s *Share) requireLocalProfile() error {
	local := filter(s.own.Services, s.whole.Has)
	if len(local) == 0 {
		return nil
	}
	return api.Errorf(api.CodeInvalid, "the enabled profiles select none of this machine's services (%s); nothing was changed", strings.Join(local, ", ")).
		WithHint(s.profilesHint() + "; to take the services off this machine, type `stellar compose down " + strings.Join(local, " ") + "`")
}

// profilesHint suggests the profiles that select this machine's services, and no service of another machine.
func (s *Share) profilesHint() string {
	foreign := s.whole.profilesOf(filter(s.whole.Services(nil, false), s.OnlyElsewhere)...)
	if own := without(s.whole.profilesOf(s.own.Services...), foreign); len(own) > 0 {
		return "restore this machine's .env, with COMPOSE_PROFILES=" + strings.Join(own, ",")
	}
	return "set COMPOSE_PROFILES in .env to this machine's profile"
}

// isRequired reports whether the failure of a dependency keeps a service from starting. It ignores `required: false` on
// a dependency in another machine's profile. Compose demands that setting for a dependency whose profile is disabled,
// so the setting does not show that the user considers the dependency optional.
func (s *Share) isRequired(service string, dep Dependency) bool {
	if dep.Required || !s.whole.hasProfile(dep.Service) {
		return dep.Required
	}
	crossesProfiles := len(without(s.whole.profilesOf(service), s.whole.profilesOf(dep.Service))) > 0
	if crossesProfiles {
		return true
	}
	return s.ByProfiles() && !slices.Contains(s.enabled, dep.Service)
}
