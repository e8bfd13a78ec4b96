package compose

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/ipam"
)

// verdict decides whether a service belongs on this machine. The agent applies the same rules to containers that other
// tools start.
//
// The verdict depends on where the service is assigned, and on whether it keeps data in a volume or host path. The
// last column shows how `up` acts on the verdict: when it starts the service here and assigns it to this machine.
// "Named" means typed on the command line.
//
//	Currently assigned to  Keeps data      Verdict  Starts here
//	this machine           yes or no       Placed   always
//	no machine             yes or no       Adopted  if named, needed by a named service, or selected by the profiles
//	other machines only    no              Replica  if named, or selected by the profiles
//	other machines only    yes             Stray    if named, after a warning and a confirmation prompt
//
// There are two special cases:
//   - Renaming a service in the compose file does not make it unassigned. If only other machines have the old name,
//     the new name counts as theirs too.
//   - The first `up --join` without service names starts every service that has no data on another machine, unless the
//     machines are set up with separate compose profiles; see first_join.go.
func (s *LocalServices) verdict(service string) workload.Verdict {
	// The compose file does not show volumes that the image declares. Another machine may know of such a volume.
	hasVolumeElsewhere := slices.ContainsFunc(s.project.Peers(), func(p api.Placement) bool { return slices.Contains(p.Volumes, service) })
	return s.project.Verdict(project.Service{
		Name: service, FormerNames: []string{s.formerName(service)}, KeepsData: s.whole.hasVolume(service) || hasVolumeElsewhere,
	})
}

// homeOf returns the names of the other machines that a service is assigned to, or "" if there are none. A renamed
// service is also looked up under its old name.
func (s *LocalServices) homeOf(service string) string {
	if former := s.formerName(service); s.OnlyElsewhere(former) {
		return cmp.Or(s.machinesOf(service), s.machinesOf(former))
	}
	return s.machinesOf(service)
}

// decision describes what a compose command will do on this machine, and what it will tell the user.
type decision struct {
	services []string // the services to start, sorted
	change   api.PlacementChange
	notes    []string
	warnings []string
	copies   []string // the services that will start here without their data, which is on another machine
}

func (d *decision) note(format string, args ...any) {
	d.notes = append(d.notes, fmt.Sprintf(format, args...))
}

func (d *decision) warn(format string, args ...any) {
	d.warnings = append(d.warnings, fmt.Sprintf(format, args...))
}

// decide selects the services to start. It also computes the update to this machine's saved service list.
func (s *LocalServices) decide() (d decision, err error) {
	if err := s.requireJoin(); err != nil {
		return d, err
	}
	named := s.inFile(s.line.Services())
	if s.line.Verb != "run" { // No other verb accepts a job.
		named = filter(named, s.plan.isService)
	}
	if len(named) < len(s.line.Services()) { // A named service does not exist. Let Docker or nerdctl report it.
		return decision{services: named}, nil
	}
	d.change = s.project.Change()
	if len(named) > 0 && s.project.RecordPredatesSplit() {
		s.own.Services, s.own.Named, d.change.Replace = nil, nil, true
	}
	if s.project.IsFirstJoin() {
		if err := s.releaseOldCopies(&d, named); err != nil {
			return d, err
		}
	}
	services, skipped, err := s.choose(named)
	if err != nil {
		return d, err
	}
	s.explainNamesake(&d)
	if line := s.elsewhere(); line != "" && s.line.Verb != "run" {
		d.note("%s", line)
	}
	if s.project.IsFirstJoin() && len(named) == 0 {
		services = s.leaveData(&d, services)
	}
	d.services = union(services)
	s.explainSkipped(&d, without(union(skipped), services))
	s.place(&d, named)
	return d, nil
}

// requireJoin keeps this machine from joining a project by accident. If other machines have a project with the same
// name, the user must pass --join once. Until then, requireJoin returns an error.
func (s *LocalServices) requireJoin() error {
	node := s.project.NeedsJoin()
	if node == "" {
		return nil
	}
	const hint = "add --join to run it on this machine too, or give an unrelated project another name with -p; a renamed project no longer finds its old volumes"
	return api.Errorf(api.CodeConflict, "%w: %s has services on %s", ipam.ErrProjectElsewhere, s.plan.Project, node).WithHint(hint)
}

// choose returns the services to start on this machine. It also returns the candidates that it considered, so that the
// caller can tell the user which services were skipped.
func (s *LocalServices) choose(named []string) (services, candidates []string, err error) {
	switch {
	case !s.Split():
		return s.plan.Services(named, !s.line.Switch("no-deps")), nil, nil
	case len(named) > 0:
		return s.chooseNamed(named)
	case s.ByProfiles():
		services, err = s.chooseByProfiles()
		return services, slices.Concat(s.enabled, s.own.Running), err
	case s.project.IsFirstJoin() && len(s.own.Services) == 0:
		return s.plan.Services(nil, false), s.plan.Services(nil, false), nil
	}
	all := s.plan.Services(nil, false)
	services = filter(all, func(name string) bool { return s.has(name) || s.replacesLocalService(name) })
	if len(services) == 0 {
		err = s.requireLocalProfile()
	}
	return services, all, err
}

// replacesLocalService reports whether service is the new name of one of this machine's services, and can now start in
// its place. Three conditions must hold:
//   - The old name is assigned to this machine.
//   - The new name is not assigned to any machine.
//   - The old container is gone, or this command removes it.
func (s *LocalServices) replacesLocalService(service string) bool {
	former := s.formerName(service)
	return s.has(former) && !slices.Contains(s.leftovers, former) && s.verdict(service) == workload.Adopted
}

// chooseNamed selects the services to start when the command line lists service names. It returns those services, plus
// any dependencies that belong on this machine.
//
// skipped lists related services that the user may expect to start too, so that the caller can explain why they do not:
//   - Dependencies that were not selected.
//   - Sidecars of the selected services. A sidecar is omitted if it is already assigned to this machine.
func (s *LocalServices) chooseNamed(named []string) (services, skipped []string, err error) {
	services = slices.Clone(named)
	for i := 0; i < len(services); i++ {
		for _, dep := range s.plan.Dependencies(services[i], without(s.plan.Services(services, true), services)) {
			isOwner := dep.Service == s.plan.Owner(services[i])
			switch verdict := s.verdict(dep.Service); {
			case s.line.Switch("no-deps") && !isOwner:
			case verdict == workload.Placed, s.plan.IsJob(dep.Service):
				services = append(services, dep.Service)
			case verdict == workload.Adopted && isOwner,
				verdict == workload.Adopted && s.mayAdoptUnasked(dep.Service):
				services = append(services, dep.Service)
			case isOwner && s.plan.IsJob(services[i]):
				return nil, nil, api.Errorf(api.CodeConflict, "job %s shares the network of %s, which is on %s", services[i], dep.Service, s.homeOf(dep.Service)).
					WithHint("type the command there, in the project's folder")
			case isOwner:
				return nil, nil, api.Errorf(api.CodeConflict, "service %s shares the network of %s, which is on %s", services[i], dep.Service, s.homeOf(dep.Service)).
					WithHint(fmt.Sprintf("start it there, or start both here: `%s %s %s`", s.upCommand(), dep.Service, services[i]))
			default:
				skipped = append(skipped, dep.Service)
			}
		}
	}
	return services, slices.Concat(skipped, without(s.whole.Sidecars(services), s.Here())), nil
}

// mayAdoptUnasked reports whether this machine may automatically start a dependency that belongs to no machine yet.
func (s *LocalServices) mayAdoptUnasked(service string) bool {
	// A service that looks new may just have been renamed. Suppose that another machine holds the data of "db", and the
	// compose file now calls that service "postgres". Starting postgres here would give it an empty volume.
	//
	// s.formerName misses such a rename if this machine never saw the old compose file. The remaining clue is that a
	// peer holds data for a service that is no longer in the file. In that case, adopt no service that has a volume.
	peerHasDeletedData := slices.ContainsFunc(s.project.Peers(), func(p api.Placement) bool { return slices.ContainsFunc(p.Volumes, s.isDeleted) })
	if peerHasDeletedData && s.whole.hasVolume(service) {
		return false
	}
	_, hasUnrecordedContainer := s.reportedStateless[service]
	if len(s.project.StoppedDataOn(service)) > 0 || hasUnrecordedContainer && s.mayKeepData(service) {
		return false
	}
	return !s.peersUnknown() && !slices.Contains(s.own.Removed, service)
}

// explainSkipped adds a note with advice for each skipped service. Services that belong only to other machines get no
// note.
func (s *LocalServices) explainSkipped(d *decision, skipped []string) {
	var unplaced []string
	for _, name := range filter(skipped, s.whole.isService) {
		switch former := s.formerName(name); {
		case s.has(name):
			d.note("The enabled profiles do not select %s, which is on this machine. To take it off, type: stellar compose down %[1]s", name)
		case s.machinesOf(name) != "":
		case s.has(former):
			d.note("Service %s mounts the data of %s, which is no longer in the compose file. To replace %[2]s, type: stellar compose up -d --remove-orphans", name, former)
		case former != "":
			d.note("Service %s looks like the new name of %s, whose data is on %s. Update the file there, and type there: stellar compose up -d --remove-orphans", name, former, s.homeOf(name))
		case len(s.project.StoppedDataOn(name)) > 0:
			d.note("Service %s has a stopped container with data on %s. Start it there, or start it here without that data: stellar compose up -d %[1]s",
				name, strings.Join(s.project.StoppedDataOn(name), " and "))
		default:
			unplaced = append(unplaced, name)
		}
	}
	switch list, args := strings.Join(unplaced, ", "), strings.Join(unplaced, " "); {
	case len(unplaced) == 0:
	case s.peersUnknown() || s.project.IsFirstJoin() && s.hasUnrecordedPeer():
		d.note("Not started here: %s. If no other machine has that, type: stellar compose up -d %s", list, args)
	default:
		d.note("No machine has %s. To start that here, type: stellar compose up -d %s", list, args)
	}
}

const separateDataWarning = "service %s keeps its data on %s; this copy starts with an empty or old volume, and shares the name %[1]s"

// place fills in d.change to assign the selected services to this machine. If a service already belongs to another
// machine, place adds a note or warning for the user.
func (s *LocalServices) place(d *decision, named []string) {
	placed := filter(d.services, s.plan.isService)
	if run := s.line.OneOff(); run != nil {
		placed, named = without(placed, []string{run.Service}), nil
	}
	for _, name := range placed {
		const tooNote = "Service %s is on %s too. To move it here, type there: stellar compose down %s"
		switch home, former := s.homeOf(name), s.formerName(name); s.verdict(name) {
		case workload.Placed:
		case workload.Adopted:
			if slices.Contains(s.leftovers, former) {
				d.warn("service %s mounts the data of %s, which is no longer in the compose file but still has a container; --remove-orphans removes that container", name, former)
			}
		case workload.Replica:
			d.note(tooNote, name, home, name)
		case workload.Stray:
			d.note(tooNote, name, home, cmp.Or(former, name))
			d.warn(separateDataWarning, name, home)
			d.copies = append(d.copies, name)
		}
	}
	if !s.own.Recorded {
		placed = slices.Concat(placed, s.own.Services)
	}
	d.change.Add, d.change.Named, d.change.Volumes = placed, named, filter(placed, s.keepsData)
}
