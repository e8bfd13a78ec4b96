package bootstrap

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func (s *simulation) injectFault() {
	switch m := s.machines[s.rng.IntN(len(s.machines))]; s.rng.IntN(24) {
	case 0, 1:
		s.notef("%s is killed", m.name)
		s.kill(m)
	case 2, 3:
		m.cutOff = !m.cutOff
		s.notef("%s is cut off: %t", m.name, m.cutOff)
	case 4, 5, 6:
		s.reinstall(m, "")
	case 7:
		for _, listed := range s.machines[:simListed] {
			s.reinstall(listed, "")
		}
	default:
		m.cutOff, m.records[s.rng.IntN(simListed)] = false, true
		if m.key == (Key{}) {
			s.start(m, typeNothing)
		}
	}
}

// heal ends all faults.
func (s *simulation) heal() {
	for _, m := range s.machines {
		m.cutOff, m.records = false, allRecords
		if m.key == (Key{}) {
			s.start(m, typeNothing)
		}
	}
}

// report is what `stellar status` says about the list.
type report struct{ rival, worker string }

// reports returns the report of each member. The caller must not hold s.mu.
func (s *simulation) reports() map[*simMachine]report {
	searches := map[*simMachine]*Search{}
	s.locked(func() {
		for _, m := range s.machines {
			if m.search != nil {
				searches[m] = m.search
			}
		}
	})
	reports := map[*simMachine]report{}
	for m, search := range searches {
		rival, _ := search.Rival()
		reports[m] = report{rival, search.ListedWorker()}
	}
	return reports
}

// checkReports fails if a control node is green beside a second cluster, or beside a listed worker node. It reports whether
// there is a second cluster.
func (s *simulation) checkReports(reports map[*simMachine]report) (isSplit bool) {
	for _, m := range s.machines {
		if !s.isControl(m) {
			continue
		}
		for _, other := range s.machines {
			switch {
			case other.cluster != "" && other.cluster != m.cluster:
				isSplit = true
				if reports[m].rival == "" {
					s.t.Errorf("%s is green in %s, while %s is in %s", m.name, m.cluster, other.name, other.cluster)
				}
			case other.cluster != "" && other.isListed() && !s.isControl(other) && reports[m].worker == "":
				s.t.Errorf("%s does not report that the listed %s is a worker node", m.name, other.name)
			}
		}
	}
	return isSplit
}

// followHints does what the machines' reports say, and returns the reports of the machines outside the one cluster.
func (s *simulation) followHints(reports map[*simMachine]report) error {
	var outside []error
	kept := ""
	if i := slices.IndexFunc(s.machines, s.isControl); i >= 0 {
		kept = s.machines[i].cluster
	}
	for _, m := range s.machines {
		if m.cluster != "" && m.cluster == kept {
			continue
		}
		outside = append(outside, fmt.Errorf("%s: %s%s", m.name, m.waiting, reports[m].rival))
		isOneOfFewVoters := m.isListed() && s.controls(kept) < minVoters
		switch {
		case m.cluster != "" && reports[m].rival != "":
			s.reinstall(m, m.cluster)
		case m.cluster != "" && kept == "" && m.isListed(): // It is a worker node without a control node or a backup.
			s.reinstall(m, "")
		case m.cluster != "":
		case strings.Contains(m.waiting, "--replace") && isOneOfFewVoters:
			s.start(m, typeReplace)
		case strings.Contains(m.waiting, "cluster init") && m.index == 0:
			s.start(m, typeInit)
		case strings.Contains(m.waiting, "set cluster.founder"):
			s.layout = bySharedName
			for _, each := range s.machines {
				s.start(each, typeNothing)
			}
		}
	}
	return errors.Join(outside...)
}

// runFaults reports whether the faults have left two clusters.
func (s *simulation) runFaults(hasLateRecords bool) (wasSplit bool) {
	defer s.end()
	if hasLateRecords {
		s.hasPartialName = slices.Contains(s.layout.entries, sharedName)
		for _, m := range s.machines {
			m.records = [simListed]bool{}
		}
	}
	s.boot()
	for range 60 {
		var pause time.Duration
		s.locked(func() {
			s.injectFault()
			pause = time.Duration(s.rng.Int64N(int64(20*time.Millisecond) << s.rng.IntN(11)))
		})
		time.Sleep(pause)
	}
	s.locked(s.heal)
	err := errors.New("not settled")
	for range 6 {
		time.Sleep(2 * time.Minute)
		reports := s.reports()
		s.locked(func() {
			wasSplit = s.checkReports(reports) || wasSplit
			err = s.followHints(reports)
		})
		if err == nil {
			return wasSplit
		}
	}
	s.t.Errorf("no single cluster after the faults:\n%v", err)
	return wasSplit
}

// TestSurvivorPreventsFounding reinstalls all listed machines beside running worker nodes.
func TestSurvivorPreventsFounding(t *testing.T) {
	t.Parallel()
	for seed := range uint64(16) {
		synctest.Test(t, func(t *testing.T) {
			s := newSimulation(t, seed, byAddress)
			defer s.end()
			s.boot()
			time.Sleep(2 * time.Minute)
			s.locked(func() {
				for _, m := range s.machines[:simListed] {
					s.reinstall(m, "")
				}
			})
			time.Sleep(2 * time.Minute)
			s.locked(func() {
				for _, m := range s.machines[:simListed] {
					if len(s.clusters) != 1 || !strings.Contains(m.waiting, "stellar cluster restore") {
						t.Errorf("seed %d: %d clusters, and %s says %q", seed, len(s.clusters), m.name, m.waiting)
					}
				}
			})
		})
	}
}

func TestSharedNameHasNoFounder(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSimulation(t, 1, onlySharedName)
		defer s.end()
		s.boot()
		time.Sleep(time.Minute)
		s.locked(func() {
			for _, m := range s.machines {
				if len(s.clusters) > 0 || !strings.Contains(m.waiting, "means 3 machines") {
					t.Errorf("%d clusters, and %s says %q", len(s.clusters), m.name, m.waiting)
				}
			}
		})
	})
}
