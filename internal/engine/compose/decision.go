package compose

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/internal/engine/compose/projectfile"
	"stellar.io/stellar/ipam"
)

// verdict classifies a service that is about to start on this machine. Each machine records which services it runs, and
// the verdict depends on these records. The agent applies the same rules to containers that other tools start. In the
// table, "named" means named on the command line.
//
//	Service is recorded for          Verdict  When `up` starts and records the service here
//	this machine                     Placed   always
//	no machine                       Adopted  if named, needed by a named service, or selected by the profiles
//	others only; no writable mount   Replica  if named, or selected by the profiles
//	others only; has writable mount  Stray    if named, after a warning and a confirmation prompt
//
// A renamed service counts as another machine's service if its former name is recorded only for other machines. As an
// exception to the table, the first --join without service names starts all services, unless the user assigns services
// to machines with compose profiles.
func (s *Share) verdict(service string) workload.Verdict {
	// Another machine's placement record may list a volume that the image declares and the compose file does not.
	hasVolumeElsewhere := slices.ContainsFunc(s.peers, func(p api.Placement) bool { return slices.Contains(p.Volumes, service) })
	return projectfile.Classify(projectfile.Start{
		RecordedHere:      s.has(service),
		RecordedElsewhere: s.homeOf(service) != "",
		Writable:          s.whole.hasVolume(service) || hasVolumeElsewhere,
	})
}

// homeOf returns the names of the other machines for which a service is recorded, under its current or its former name.
// It returns "" if there is no such machine.
func (s *Share) homeOf(service string) string {
	if former := s.formerName(service); s.OnlyElsewhere(former) {
		return cmp.Or(s.machinesOf(service), s.machinesOf(former))
	}
	return s.machinesOf(service)
}

// decision holds the services that a command starts on this machine, the resulting change to this machine's placement
// record, and the messages for the user.
type decision struct {
	services []string // the services to start, sorted
	change   api.PlacementChange
	notes    []string
	warnings []string
	copies   []string // the services that this command duplicates here while their data is on another machine
}

func (d *decision) note(format string, args ...any) {
	d.notes = append(d.notes, fmt.Sprintf(format, args...))
}

func (d *decision) warn(format string, args ...any) {
	d.warnings = append(d.warnings, fmt.Sprintf(format, args...))
}

// decide selects the services that the command starts, and computes the change to this machine's placement record.
func (s *Share) decide() (d decision, err error) {
	if err := s.requireJoin(); err != nil {
		return d, err
	}
	named := s.inFile(s.line.Services())
	if len(named) < len(s.line.Services()) { // A named service does not exist. Let Docker or nerdctl report it.
		return decision{services: named}, nil
	}
	if len(named) > 0 && s.recordPredatesSplit() {
		s.own.Services, s.own.Named, d.change.Replace = nil, nil, true
	}
	services, skipped, err := s.choose(named)
	if err != nil {
		return d, err
	}
	d.services = union(services)
	if line := s.elsewhere(); line != "" && s.line.Verb != "run" {
		d.note("%s", line)
	}
	s.explainSkipped(&d, without(union(skipped), services))
	s.place(&d, named)
	return d, nil
}

// requireJoin returns an error that asks for --join if other machines share a project of the same name, and this
// machine has not joined that project.
func (s *Share) requireJoin() error {
	i := slices.IndexFunc(s.namesakes, func(p api.Placement) bool { return p.Joined })
	if i < 0 || s.Split() || !s.hasOwnNetworks() {
		return nil
	}
	return api.Errorf(api.CodeConflict, "%w: %s has services on %s", ipam.ErrProjectElsewhere, s.plan.Project, s.namesakes[i].Node).
		WithHint("add --join to run it on this machine too, or give an unrelated project another name with -p; a renamed project no longer finds its old volumes")
}

// recordPredatesSplit reports whether this machine's recorded list of services is out of date. That is the case if the
// machine once ran the project alone, has taken the project down, and is now running its first --join.
func (s *Share) recordPredatesSplit() bool {
	joinsNow := s.line.Switch("join") && !s.own.Joined && s.Split()
	isDown := !s.own.Up && len(s.own.Running) == 0
	return joinsNow && s.own.Recorded && isDown
}

// choose returns the services to start on this machine. The second result lists services that the command might have
// started if the project ran on only one machine. The caller uses that list to tell the user about skipped services.
func (s *Share) choose(named []string) (services, candidates []string, err error) {
	joinsNow := !s.own.Joined && (s.line.Switch("join") || !s.hasOwnNetworks())
	switch {
	case !s.Split():
		return s.plan.Services(named, !s.line.Switch("no-deps")), nil, nil
	case len(named) > 0:
		return s.chooseNamed(named)
	case s.ByProfiles():
		services, err = s.chooseByProfiles()
		return services, slices.Concat(s.enabled, s.own.Running), err
	case joinsNow && len(s.own.Services) == 0:
		return s.plan.Services(nil, false), nil, nil
	}
	all := s.plan.Services(nil, false)
	services = filter(all, func(name string) bool { return s.has(name) || s.succeedsLocal(name) })
	if len(services) == 0 {
		err = s.requireLocalProfile()
	}
	return services, all, err
}

// succeedsLocal reports whether the given service is a renamed local service that can now replace its predecessor. That
// requires two things: no machine has recorded the new name, and the old container is gone or this command removes it.
func (s *Share) succeedsLocal(service string) bool {
	former := s.formerName(service)
	return s.has(former) && !slices.Contains(s.leftovers, former) && s.verdict(service) == workload.Adopted
}

// chooseNamed returns the named services plus their dependencies that belong on this machine. skipped lists the
// remaining dependencies.
func (s *Share) chooseNamed(named []string) (services, skipped []string, err error) {
	services = slices.Clone(named)
	for i := 0; i < len(services); i++ {
		for _, dep := range s.plan.Dependencies(services[i], without(s.plan.Services(nil, false), services)) {
			isOwner := dep.Service == s.plan.Owner(services[i])
			switch verdict := s.verdict(dep.Service); {
			case s.line.Switch("no-deps") && !isOwner:
			case verdict == workload.Placed:
				services = append(services, dep.Service)
			case verdict == workload.Adopted && isOwner,
				verdict == workload.Adopted && s.mayAdoptUnasked(dep.Service):
				services = append(services, dep.Service)
			case isOwner:
				return nil, nil, api.Errorf(api.CodeConflict, "service %s shares the network of %s, which is on %s", services[i], dep.Service, s.homeOf(dep.Service)).
					WithHint(fmt.Sprintf("start it there, or start both here: `stellar compose up -d %s %s`", dep.Service, services[i]))
			default:
				skipped = append(skipped, dep.Service)
			}
		}
	}
	return services, skipped, nil
}

// mayAdoptUnasked reports whether a dependency that is recorded for no machine may start here.
func (s *Share) mayAdoptUnasked(service string) bool {
	// Another machine may still hold data of a service that is no longer in the compose file. The given service could
	// be that service under a new name, so do not start it here with an empty volume. s.formerName is not enough to
	// rule this out: it misses a rename if this machine has never read a compose file with the old name.
	peerHasDeletedData := slices.ContainsFunc(s.peers, func(p api.Placement) bool { return slices.ContainsFunc(p.Volumes, s.isDeleted) })
	if peerHasDeletedData && s.whole.hasVolume(service) {
		return false
	}
	return !s.peersUnknown() && !slices.Contains(s.own.Removed, service)
}

// explainSkipped adds notes to d that tell the user what to do about each skipped service. A service that is recorded
// only for other machines needs no note.
func (s *Share) explainSkipped(d *decision, skipped []string) {
	var unplaced []string
	for _, name := range filter(skipped, s.whole.Has) {
		switch former := s.formerName(name); {
		case s.has(name):
			d.note("The enabled profiles do not select %s, which is on this machine. To take it off, type: stellar compose down %[1]s", name)
		case s.machinesOf(name) != "":
		case s.has(former):
			d.note("Service %s mounts the data of %s, which is no longer in the compose file. To replace %[2]s, type: stellar compose up -d --remove-orphans", name, former)
		case former != "":
			d.note("Service %s looks like the new name of %s, whose data is on %s. Update the file there, and type there: stellar compose up -d --remove-orphans", name, former, s.homeOf(name))
		default:
			unplaced = append(unplaced, name)
		}
	}
	switch list, args := strings.Join(unplaced, ", "), strings.Join(unplaced, " "); {
	case len(unplaced) == 0:
	case s.peersUnknown():
		d.note("Not started here: %s. If no other machine has that, type: stellar compose up -d %s", list, args)
	default:
		d.note("No machine has %s. To start that here, type: stellar compose up -d %s", list, args)
	}
}

// place sets d.change, which records the selected services for this machine. It also adds notes and warnings about the
// services that are already recorded for another machine.
func (s *Share) place(d *decision, named []string) {
	placed := d.services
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
			d.warn("service %s keeps its data on %s; this copy starts with an empty or old volume, and shares the name %[1]s", name, home)
			d.copies = append(d.copies, name)
		}
	}
	if !s.own.Recorded {
		placed = slices.Concat(placed, s.own.Services)
	}
	d.change.Project, d.change.Joined = s.plan.Project, s.Split()
	d.change.Add, d.change.Named, d.change.Volumes = placed, named, filter(placed, s.keepsData)
}
