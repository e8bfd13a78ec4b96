package docker

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/internal/base/labelspec"
	"stellar.io/stellar/internal/engine/compose"
	"stellar.io/stellar/internal/enginestate/dockerstate"
)

// newPlan works out which networks and container labels each service needs. It leaves all other settings to Docker. The
// run argument is nil except for `compose run`.
//
// A container needs no label to select its networks and aliases, because the agent reads both from Docker. The plan
// omits such labels, so that a plain `docker compose up` sees the same configuration and does not recreate the
// container.
func newPlan(p *compose.Project, run *compose.OneOff) *compose.Plan {
	return compose.NewPlan(p, run, nil, func(s *compose.Service) {
		if s.Job && needsJobLabel(p, s, run) {
			s.Labels[dockerstate.JobLabel] = s.Name
		}
		if owner := s.Config.NetworkMode.Service(); owner != "" {
			s.Owner = owner
		}
		if labelspec.Declines(s.Setting(labels.Network), nil) { // If a network is called no or off, the agent still attaches it.
			return
		}
		joined := s.Join(func(*compose.Network, compose.ServiceNetwork) {})
		if joined && s.Run != nil && !s.Run.ServicePorts {
			s.Unset(labels.Publish)
		}
		delete(s.Labels, labels.DNS) // Docker's embedded DNS server already forwards to the service's `dns` servers.
		delete(s.Labels, labels.Network)
		delete(s.Labels, labels.AAAA)
	})
}

// override generates Stellar's compose override file. The callback supplies extra YAML lines for each service and job.
// The map's keys are the Docker networks that the agent manages.
func override(p *compose.Project, run *compose.OneOff, managed map[string]string, more func(*compose.Service) []string) []byte {
	b := bytes.NewBufferString(compose.OverrideHeader)
	newPlan(p, run).WriteServices(b, func(s *compose.Service) []string { return append(more(s), compose.LabelLines(s.Labels)...) })
	heading := "networks:\n"
	for _, key := range slices.Sorted(maps.Keys(p.Networks)) {
		if n := p.Networks[key]; !n.External && managed[n.Name] != "" {
			// Declare the network external. Otherwise compose warns that another program created it.
			fmt.Fprintf(b, "%s  %s: !override {name: %s, external: true}\n", heading, compose.Key(key), compose.Value(n.Name))
			heading = ""
		}
	}
	return b.Bytes()
}

// elsewhereProfile is a prefix for compose profile names. If the service db runs on another machine, Stellar disables
// db here by assigning the profile "elsewhere-db". Each service needs its own profile, because `up db` would enable
// every service in db's profile.
const elsewhereProfile = "elsewhere-"

// selection says which part of a project an override leaves to this machine. The zero value leaves the whole project.
type selection struct {
	restricted  bool     // the override disables each service that is not in `here`
	here        []string // the services that stay enabled
	jobs        []string // the project's jobs, which all stay enabled
	unscheduled []string // the jobs that lose their schedule
	running     []string // the jobs that `compose run` is about to run
}

// selectionOf returns the selection that limits the project to the services in `here`.
func (c *Compose) selectionOf(project *compose.Project, here []string) selection {
	return selection{restricted: true, here: here, jobs: slices.Collect(maps.Keys(project.Jobs)), unscheduled: c.cluster.Local.Unscheduled()}
}

// lines returns the YAML lines of a service or job for the override file.
func (sel selection) lines(s *compose.Service) (lines []string) {
	if slices.Contains(sel.unscheduled, s.Name) {
		lines = append(lines, fmt.Sprintf("triggers: !override {manual: %t}", *cmp.Or(s.Config.Triggers.Manual, new(true))))
	}
	if !sel.restricted {
		return lines
	}
	if sel.disables(s.Name) {
		lines = append(lines, "profiles: !override "+compose.List([]string{elsewhereProfile + s.Name}))
	}
	var changed []string
	for _, name := range slices.Sorted(maps.Keys(s.Config.DependsOn)) {
		if sel.disables(name) {
			changed = append(changed, compose.Key(name)+": "+sel.disabledDependency(s, name))
		}
	}
	if len(changed) > 0 {
		lines = append(lines, "depends_on: {"+strings.Join(changed, ", ")+"}")
	}
	return lines
}

func (sel selection) disables(name string) bool {
	return !slices.Contains(sel.here, name) && !slices.Contains(sel.jobs, name)
}

// disabledDependency returns the depends_on entry of s for a disabled service. Compose loads the project only if that
// dependency is optional or absent, and runs a job only if it is absent.
//
// A job's dependency is nevertheless optional in two cases:
//   - The job borrows from the service, so compose would add a required dependency again.
//   - The job is registered with dockerd, which refuses to register it again with other dependencies.
func (sel selection) disabledDependency(s *compose.Service, service string) string {
	isRegistered := s.IsScheduled() && !slices.Contains(sel.unscheduled, s.Name) && !slices.Contains(sel.running, s.Name)
	if s.Job && !s.Borrows(service) && !isRegistered {
		return "!reset {}"
	}
	return fmt.Sprintf("{condition: %s, required: false}", compose.Value(s.Config.DependsOn[service].Condition))
}

// withoutDependencies returns the override lines that clear a service's depends_on. If web depends on db, compose's
// `down db` removes web too. Clearing web's depends_on prevents that.
func withoutDependencies(s *compose.Service) []string {
	if s.Job || len(s.Config.DependsOn) == 0 {
		return nil
	}
	return []string{"depends_on: !reset null"}
}
