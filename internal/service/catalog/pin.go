package catalog

import (
	"net/netip"
	"slices"
	"time"

	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/linux/bridgepin"
	"stellar.io/stellar/ipam"
)

// Pinner protects the clients of a discovery socket, such as reverse proxies, from outdated addresses.
//
// Docker gives a stopped container's address to the next container that starts. A proxy that still uses the address
// would then reach the wrong container. A pin ties the address to its current container, so that the firewall blocks
// such connections. See bridgepin.Clients.
type Pinner interface {
	Observe() ([]bridgepin.Pin, error)
	Set(pins []bridgepin.Pin, now time.Time) (holding bool, err error)
	Add(pid int, now time.Time) error
}

// pinAddresses ties each Docker address that this node reports to the container that currently has it; see Pinner. It
// returns false if it must be called again soon, either to retry after an error or to let an old pin expire.
func (k *Keeper) pinAddresses() (finished bool) {
	if k.cfg.Pinner == nil {
		return true
	}
	listed := map[netip.Addr]string{} // the short ID of each address's container
	for _, e := range k.state.withDockerAddress(k.cfg.Node) {
		listed[e.DockerAddress.Addr()] = dockerstate.ShortID(e.ID)
	}
	var pins []bridgepin.Pin
	if len(listed) > 0 {
		if pins, k.pinErr = k.cfg.Pinner.Observe(); k.pinErr != nil {
			return false
		}
	}
	k.state.Pins = slices.DeleteFunc(pins, func(p bridgepin.Pin) bool { return listed[p.Addr] == "" })
	for i, p := range k.state.Pins {
		k.state.Pins[i].Container = listed[p.Addr]
	}
	holding, err := k.cfg.Pinner.Set(k.state.Pins, time.Now())
	k.pinErr = nil
	if len(listed) > 0 { // Errors matter only if some Docker address is listed.
		k.pinErr = err
	}
	return !holding && k.pinErr == nil
}

// registerClient registers a client process with the Pinner, and reports whether that succeeded. Without a Pinner, it
// returns true.
func (k *Keeper) registerClient(pid int) bool {
	if k.cfg.Pinner == nil || k.cfg.Pinner.Add(pid, time.Now()) == nil {
		return true
	}
	k.Changed() // The next round reports the error if it persists.
	return false
}

// dropReassignedAddresses removes outdated Docker addresses from the reports that the previous agent saved. An address
// is outdated if its container has since stopped or restarted.
//
// The reports are modified in place, so this must run before they are first published.
func (k *Keeper) dropReassignedAddresses() {
	if k.cfg.Pinner == nil || len(k.state.Pins) == 0 {
		return
	}
	current, _ := k.cfg.Pinner.Observe() // An address that cannot be confirmed is dropped.
	reassigned := map[netip.Addr]bool{}
	for _, saved := range k.state.Pins {
		if !slices.Contains(current, saved) {
			reassigned[saved.Addr] = true
		}
	}
	for _, e := range k.state.withDockerAddress(k.cfg.Node) {
		if reassigned[e.DockerAddress.Addr()] {
			e.DockerAddress = netip.Prefix{}
		}
	}
}

// withDockerAddress returns the entries of a node's reports that have a Docker address.
func (s state) withDockerAddress(node ipam.NodeID) (entries []*entry) {
	for _, reports := range s.Reports {
		r := reports[node]
		if r == nil {
			continue
		}
		for i := range r.Containers {
			if r.Containers[i].DockerAddress.IsValid() {
				entries = append(entries, &r.Containers[i])
			}
		}
	}
	return entries
}
