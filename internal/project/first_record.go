package project

import (
	"slices"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/workload"
)

// Container is an existing container of the project on this machine.
type Container struct {
	workload.Container
	Name      string
	Stopped   bool
	InCluster bool // The container is in a Stellar network before the command.
}

func (c Container) keepsData() bool { return len(c.WritableMounts) > 0 }

// FirstRecord returns the change that assigns the services of existing containers to this machine. Commands use it when
// they find containers that Stellar has not recorded.
//
// A stopped container with data does not claim its service, because it may be left over from a move to another machine.
// Its data is still recorded, so that no machine starts an empty copy as a dependency; see StoppedDataOn.
func (p Project) FirstRecord(containers []Container) api.PlacementChange {
	change := p.Change()
	for _, c := range containers {
		if !p.inherits(c.Service) {
			continue
		}
		if c.keepsData() {
			change.Volumes = append(change.Volumes, c.Service)
		}
		mayBeLeftOver := c.Stopped && c.keepsData()
		if !mayBeLeftOver {
			change.Add = append(change.Add, c.Service)
		}
	}
	change.Add, change.Volumes = sortedSet(change.Add), sortedSet(change.Volumes)
	return change
}

// inherits reports whether an existing local container may belong on this machine.
func (p Project) inherits(service string) bool {
	switch {
	case len(p.HomeOf(service)) == 0, p.Own.Recorded && p.Has(service):
		return true
	case p.command.Connect: // Only `stellar compose up` asks the user before it records a second copy.
		return false
	}
	// If the service is already assigned to another machine, the local container may be just a leftover from before the
	// project moved to Stellar. So count the container only if the project already uses Stellar's networks here.
	return p.Own.Up || slices.Contains(p.Own.Running, service)
}

// StoppedDataOn returns the other machines that have data of a service in a stopped container, without claiming the
// service.
func (p Project) StoppedDataOn(service string) []string {
	return nodesOf(filter(p.peers, func(peer api.Placement) bool {
		return slices.Contains(peer.Volumes, service) && !slices.Contains(peer.Services, service)
	}))
}

func sortedSet(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }
