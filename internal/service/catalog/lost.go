package catalog

import (
	"errors"
	"maps"
	"slices"

	"stellar.io/stellar/internal/service/inventory"
)

// lostReports lists the networks whose saved reports could not be read.
//
// A proxy may still have routes from the lost reports. To preserve those routes, the network's socket serves no
// container list until every reachable node has reported. The network is then removed from lostReports.
type lostReports struct {
	// All means that every network is affected. Once the agent knows which networks have discovery enabled, it clears
	// All and lists them in Networks.
	All      bool     `json:"all,omitempty"`
	Networks []string `json:"networks,omitempty"`
}

func (l lostReports) includes(network string) bool {
	return l.All || slices.Contains(l.Networks, network)
}

// within returns l restricted to the given networks. The caller passes the networks that have discovery enabled. If the
// replicated state has not caught up yet, within returns l unchanged.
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
