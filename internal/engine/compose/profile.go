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

// ByProfiles reports whether compose profiles decide which services run on which machine. Profiles that merely switch
// on optional services do not count.
func (s *LocalServices) ByProfiles() bool {
	disabled := without(s.whole.Services(nil, false), s.enabled)
	if len(disabled) == 0 || slices.ContainsFunc(s.enabled, s.isExcludedByUser) {
		return false
	}
	withProfile := filter(s.enabled, s.whole.hasProfile)
	allHaveProfiles := len(withProfile) == len(s.enabled)
	profilesSeparateMachines := len(withProfile) > 0 && slices.ContainsFunc(disabled, s.OnlyElsewhere)
	return allHaveProfiles || profilesSeparateMachines
}

// isExcludedByUser reports whether the user's commands have kept a service off this machine. A service db can be
// excluded in two ways:
//   - The user removed it with `down db`.
//   - The user asked only for other services, as in `up web`. In a multi-machine project, this counts only if another
//     machine has db.
func (s *LocalServices) isExcludedByUser(service string) bool {
	if s.has(service) {
		return false
	}
	leftToOthers := !s.Split() || s.homeOf(service) != ""
	namedOnlyOthers := len(s.own.Named) > 0 && leftToOthers
	return slices.Contains(s.own.Removed, service) || namedOnlyOthers
}

// chooseByProfiles returns the services that the enabled profiles select. It returns an error if the selection suggests
// that .env is missing, or was copied from another machine.
func (s *LocalServices) chooseByProfiles() (services []string, err error) {
	for _, name := range s.enabled {
		switch verdict := s.verdict(name); {
		case verdict == workload.Stray:
			return nil, api.Errorf(api.CodeConflict, "the enabled profiles select %s, which keeps its data on %s; nothing was changed", name, s.homeOf(name)).
				WithHint(s.profilesHint() + "; to start a copy on an empty or old volume, type `" + s.upCommand() + " " + name + "`")
		case verdict == workload.Adopted && s.peersUnknown() && s.whole.hasVolume(name):
			// The service seems to belong to no machine, but some machines' services are unknown. One of those machines
			// may hold its data. Skip the service, so that it does not start here on an empty volume.
		case verdict == workload.Adopted && len(s.project.StoppedDataOn(name)) > 0:
			// The same applies if another machine has the service's data in a stopped container.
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

// upCommand returns the `up` command to suggest in an error's hint. It repeats --join, because the failed command has not
// joined the project.
func (s *LocalServices) upCommand() string {
	if s.line.Switch("join") {
		return "stellar compose up -d --join"
	}
	return "stellar compose up -d"
}

// requireLocalProfile handles the case that the enabled profiles select none of this machine's services.
//
// That is fine if the machine has no services from the compose file. If it has some, COMPOSE_PROFILES is probably
// missing or wrong, so requireLocalProfile returns an error.
func (s *LocalServices) requireLocalProfile() error {
	local := filter(s.own.Services, s.whole.isService)
	if len(local) == 0 {
		return nil
	}
	return api.Errorf(api.CodeInvalid, "the enabled profiles select none of this machine's services (%s); nothing was changed", strings.Join(local, ", ")).
		WithHint(s.profilesHint() + "; to take the services off this machine, type `stellar compose down " + strings.Join(local, " ") + "`")
}

// profilesHint suggests a COMPOSE_PROFILES value for this machine. It omits profiles that would also start another
// machine's services.
func (s *LocalServices) profilesHint() string {
	foreign := s.whole.profilesOf(filter(s.whole.Services(nil, false), s.OnlyElsewhere)...)
	if own := without(s.whole.profilesOf(s.own.Services...), foreign); len(own) > 0 {
		return "restore this machine's .env, with COMPOSE_PROFILES=" + strings.Join(own, ",")
	}
	return "set COMPOSE_PROFILES in .env to this machine's profile"
}

// isRequired reports whether the service must not start if the dependency fails.
//
// `required: false` is ignored if the dependency belongs to a compose profile that runs on another machine. Such a
// profile is disabled here, and Compose accepts a dependency on a disabled service only with `required: false`. The
// setting therefore does not show what the user wants.
func (s *LocalServices) isRequired(service string, dep Dependency) bool {
	if dep.Required || !s.whole.hasProfile(dep.Service) {
		return dep.Required
	}
	crossesProfiles := len(without(s.whole.profilesOf(service), s.whole.profilesOf(dep.Service))) > 0
	if crossesProfiles {
		return true
	}
	return s.ByProfiles() && !slices.Contains(s.enabled, dep.Service)
}
