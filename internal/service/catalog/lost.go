package catalog

import (
	"errors"
	"maps"
	"slices"

	"stellar.io/stellar/internal/service/inventory"
)

// lostReports lists the networks whose saved reports could not be read. A proxy may still have routes from those
// reports, so such a network's socket waits for every reachable node. A network's entry is removed once its socket has
// a container list.
type lostReports struct {
	// All is true until the agent has learned which networks have discovery. Networks then takes its place.
	All      bool     `json:"all,omitempty"`
	Networks []string `json:"networks,omitempty"`
}

func (l lostReports) includes(network string) bool {
	return l.All || slices.Contains(l.Networks, network)
}

// within keeps only the entries for the given networks, which have discovery. It returns l unchanged until the
// replicated state has caught up.
func (l lostReports) within(networks map[string]network, caughtUp bool) (rest lostReports) {
	if !caughtUp {
		return l
	}
	for _, name := range slices.Sorted(maps.Keys(networks)) {
		if l.includes(name) {
			rest.Networks = append(rest.Networks, name)
		}
	}
	return rest
}

func (l lostReports) without(network string) lostReports {
	l.Networks = slices.DeleteFunc(slices.Clone(l.Networks), func(name string) bool { return name == network })
	return l
}

func (l lostReports) equal(other lostReports) bool {
	return l.All == other.All && slices.Equal(l.Networks, other.Networks)
}

// previousReport returns the report that localReport falls back on when a container engine does not answer.
//
// A node's first report does not wait for a stopped dockerd, which may never start. This is safe because no proxy has
// routes to the node yet, unless an earlier report was lost.
func (k *Keeper) previousReport(network string, local *inventory.Snapshot) *report {
	previous := k.state.Reports[network][k.cfg.Node]
	neverReported := previous == nil && !k.state.Lost.includes(network)
	onlyDockerIsStopped := errors.Is(local.DockerErr, inventory.ErrDockerStopped) && local.ContainerdErr == nil
	if neverReported && onlyDockerIsStopped {
		return new(report)
	}
	return previous
}
