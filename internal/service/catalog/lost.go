package catalog

import (
	"errors"
	"maps"
	"slices"

	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/enginestate/dockerstate"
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

// restrictTo returns a copy of l that lists only networks with discovery enabled, which the caller passes in. Until the
// replicated state has caught up, some of those networks may be unknown, so l is returned unchanged.
func (l lostReports) restrictTo(networks map[string]network, caughtUp bool) (rest lostReports) {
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

// previousReport returns this node's last report for the network. If a container engine does not answer, localReport
// takes that engine's containers from it. If the result is nil, the node sends no report until the engine answers.
//
// A stopped dockerd may never start, so it must not hold up the node's very first report. In that case the result is an
// empty report, which is safe because no proxy has routes to the node yet. If the saved reports were lost, such routes
// may exist, so the result stays nil.
func (k *Keeper) previousReport(network string, local *directory.Snapshot) *report {
	previous := k.state.Reports[network][k.cfg.Node]
	neverReported := previous == nil && !k.state.Lost.includes(network)
	onlyDockerIsStopped := errors.Is(local.DockerErr, dockerstate.ErrStopped) && local.ContainerdErr == nil
	if neverReported && onlyDockerIsStopped {
		return new(report)
	}
	return previous
}
