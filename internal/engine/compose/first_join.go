package compose

import (
	"context"
	"fmt"
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/workload"
)

// The first --join makes one project of two, and each service's name then leads to its containers on all machines. This
// file keeps that command from giving a service with data a second copy, unless the command line names the service.

// releaseOldCopies gives up the services with data that this machine ran before the join, and that another machine has
// too. It fails if both copies run, because only the user knows which of them has the right data.
func (s *LocalServices) releaseOldCopies(d *decision, named []string) error {
	for _, name := range slices.Clone(s.own.Services) {
		home := s.machinesOf(name)
		if home == "" || !s.mayKeepData(name) {
			continue
		}
		runsHere := slices.Contains(s.own.Running, name)
		runsThere := slices.ContainsFunc(s.project.Peers(), func(p api.Placement) bool { return slices.Contains(p.Running, name) })
		switch {
		case slices.Contains(named, name), !runsHere:
			// A named service thereby counts as a new copy, which the user must confirm.
			s.own.Services = without(s.own.Services, []string{name})
			d.change.Remove = append(d.change.Remove, without([]string{name}, named)...)
		case runsThere:
			return api.Errorf(api.CodeConflict, "service %s runs both here and on %s, each with its own data; nothing was changed", name, home).
				WithHint(fmt.Sprintf("type `stellar compose down %s` on the machine whose copy you do not need, and repeat this command; to keep both copies, add %[1]s to this command", name))
		}
	}
	return nil
}

// leaveData removes from the services of a first --join without service names those whose data is, or may be, on another
// machine. It also removes the services that share the network namespace of such a service.
func (s *LocalServices) leaveData(d *decision, services []string) []string {
	left := filter(services, func(name string) bool {
		mayBeElsewhere := s.verdict(name) != workload.Adopted || s.hasUnrecordedPeer() || !s.mayAdoptUnasked(name)
		return !s.has(name) && s.mayKeepData(name) && mayBeElsewhere
	})
	for _, name := range left {
		if home := s.machinesOf(name); home != "" {
			d.note("Service %s stays on %s, where its data is. To start a second copy here without that data, type: stellar compose up -d %[1]s", name, home)
		}
	}
	return without(services, slices.Concat(left, s.whole.Sidecars(left)))
}

// mayKeepData is like keepsData, but also covers the volumes that only an image declares, on the other machines. A
// machine without a record publishes no list of volumes, so its services count as stateless only if it has reported that.
func (s *LocalServices) mayKeepData(service string) bool {
	isStateless, isReported := s.reportedStateless[service]
	hasData := func(p api.Placement) bool {
		isUnknown := !p.Recorded && !isReported && slices.Contains(p.Services, service)
		return isUnknown || slices.Contains(p.Volumes, service)
	}
	isReportedStateful := isReported && !isStateless
	return s.keepsData(service) || isReportedStateful || slices.ContainsFunc(s.project.Peers(), hasData)
}

// hasUnrecordedPeer reports whether another machine of the project may have stopped services that nobody has recorded.
func (s *LocalServices) hasUnrecordedPeer() bool {
	return slices.ContainsFunc(s.project.Peers(), func(p api.Placement) bool { return !p.Recorded })
}

// askForData asks the machines without a record which of their containers keep data, if the command is a first --join.
func (c *Cluster) askForData(ctx context.Context, cl *client.Client) {
	s := c.Local
	if !s.project.IsFirstJoin() || !s.hasUnrecordedPeer() {
		return
	}
	instances, _ := c.instances(ctx, cl) // Without an answer, all services of those machines may keep data.
	s.noteReports(instances)
}

// noteReports fills in s.reportedStateless.
func (s *LocalServices) noteReports(instances []api.ServiceInstance) {
	s.reportedStateless = map[string]bool{}
	for _, i := range instances {
		if slices.ContainsFunc(s.project.Peers(), func(p api.Placement) bool { return p.Node == i.Node && !p.Recorded }) {
			othersAreStateless, hasOthers := s.reportedStateless[i.Service]
			s.reportedStateless[i.Service] = i.Stateless && (othersAreStateless || !hasOthers)
		}
	}
}
