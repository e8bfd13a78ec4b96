package compose

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// A job is an entry of the top-level `jobs` of Docker Compose 5.6. It runs to completion, and no machine records it.
//   - `compose run JOB` runs it on the machine where the user types the command.
//   - `compose up` registers each enabled job that has a schedule with dockerd, whichever services the command names.
//     In a split project, only one machine may do that. It is the machine of one service, the job's anchor.

// Triggers says what starts a job.
type Triggers struct {
	Manual   *bool `yaml:"manual"` // only an explicit false forbids `compose run`
	Schedule []any `yaml:"schedule"`
}

// IsScheduled reports whether the service is a job with a schedule.
func (s *Service) IsScheduled() bool { return len(s.Config.Triggers.Schedule) > 0 }

// Borrows reports whether the service uses the volumes or a namespace of provider's container.
func (s *Service) Borrows(provider string) bool {
	for _, key := range []string{"cgroup", "ipc", "network_mode", "pid", "uts"} {
		if s.Config.Keys[key] == "service:"+provider {
			return true
		}
	}
	return slices.ContainsFunc(s.Config.VolumesFrom, func(entry string) bool {
		name, _, _ := strings.Cut(entry, ":")
		return name == provider
	})
}

// IsJob reports whether the plan has a job with this name.
func (p *Plan) IsJob(name string) bool { return p.Has(name) && p.services[name].Job }

func (p *Plan) isService(name string) bool { return p.Has(name) && !p.services[name].Job }

func (p *Plan) jobs() []string { return filter(slices.Sorted(maps.Keys(p.services)), p.IsJob) }

func (p *Plan) scheduledJobs() []string {
	return filter(p.jobs(), func(name string) bool { return p.services[name].IsScheduled() })
}

// anchorOf returns the service beside which a scheduled job belongs, or "" if all services have profiles. The result
// depends only on the compose file, so all machines agree on it.
func (p *Plan) anchorOf(job string) string {
	dependencies := p.Services([]string{job}, true)
	rank := func(service string) (rank int) {
		if p.services[job].Borrows(service) || len(p.sharedMounts(job, service)) > 0 {
			rank += 4
		}
		if slices.Contains(dependencies, service) {
			rank += 2
		}
		if p.hasVolume(service) { // A service with data seldom has replicas on other machines.
			rank++
		}
		return rank
	}
	candidates := filter(p.Services(nil, false), func(name string) bool { return !p.hasProfile(name) })
	if len(candidates) == 0 {
		return ""
	}
	return slices.MaxFunc(candidates, func(a, b string) int { return cmp.Compare(rank(a), rank(b)) })
}

// anchorOf is like Plan.anchorOf, but returns "" if the user's profiles decide which machines schedule the job.
func (s *LocalServices) anchorOf(job string) string {
	if s.whole.hasProfile(job) || s.ByProfiles() {
		return ""
	}
	return s.whole.anchorOf(job)
}

// scheduleObstacle returns why this machine must not schedule a job, or "" if it may.
func (s *LocalServices) scheduleObstacle(job string) string {
	maySplit := s.Split() || s.wholeKnown
	if !maySplit || s.whole.hasProfile(job) {
		return ""
	}
	if seesOnlyNamed := !s.wholeKnown && len(s.line.Services()) > 0; seesOnlyNamed {
		return "compose cannot read the project with all profiles"
	}
	anchor := s.anchorOf(job)
	switch home := s.machinesOf(anchor); {
	case anchor == "", s.has(anchor) && home == "":
		return ""
	case s.has(anchor):
		return "it must run on the machine of the service " + anchor + ", which is both here and on " + home + "; give the job a profile that only one machine enables"
	case home == "":
		return "it must run on the machine of the service " + anchor + ", which has not been started on any machine"
	default:
		return "it must run on the machine of the service " + anchor + ", which is on " + home
	}
}

// Unscheduled returns the jobs that have a schedule, but not on this machine.
func (s *LocalServices) Unscheduled() []string {
	return filter(s.whole.scheduledJobs(), func(job string) bool { return s.scheduleObstacle(job) != "" })
}

// Scheduled returns the jobs that the command schedules on this machine.
func (s *LocalServices) Scheduled() []string {
	if s.line.Verb == "run" {
		return nil
	}
	return without(s.plan.scheduledJobs(), s.Unscheduled())
}

// jobsBeside returns the scheduled jobs whose anchor is one of the services.
func (s *LocalServices) jobsBeside(services []string) []string {
	return filter(s.whole.scheduledJobs(), func(job string) bool { return slices.Contains(services, s.anchorOf(job)) })
}

// explainSchedules adds a note for each job that the command would schedule on a single machine, and does not schedule here.
func (s *LocalServices) explainSchedules(d *decision) {
	if s.line.Verb == "run" {
		return
	}
	for _, job := range s.Unscheduled() {
		d.note("This command does not schedule the job %s, because %s.", job, s.scheduleObstacle(job))
	}
}
