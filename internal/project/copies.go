package project

import (
	"slices"

	"stellar.io/stellar/api"
)

// Copies describes the machines on which one service runs under the same name.
type Copies struct {
	Nodes   []string // sorted
	Unnamed []string // the nodes on which the user has not named the service in a command
	// UnnamedRecords counts the nodes that have recorded the service as their own, although the user never named it in
	// a command there. This happens, for example, when the agent records a service because its container has started.
	UnnamedRecords int
	KeepData       bool
}

// CopiesOf returns the running copies of a service on the project's machines.
func (p Project) CopiesOf(service string) (c Copies) {
	for _, m := range append([]api.Placement{p.Own}, p.members...) {
		if !slices.Contains(m.Running, service) {
			continue
		}
		c.Nodes, c.KeepData = append(c.Nodes, m.Node), c.KeepData || slices.Contains(m.Volumes, service)
		if slices.Contains(m.Named, service) {
			continue
		}
		c.Unnamed = append(c.Unnamed, m.Node)
		if slices.Contains(m.Services, service) {
			c.UnnamedRecords++
		}
	}
	slices.Sort(c.Nodes)
	slices.Sort(c.Unnamed)
	return c
}

// WantsReplicaOn reports whether the user wants the service to run on both this machine and the given node. The node
// must be one of p.Peers, and the user must have listed the service in a command on both machines.
func (p Project) WantsReplicaOn(node, service string) bool {
	isNamedThere := slices.ContainsFunc(p.peers, func(peer api.Placement) bool { return peer.Node == node && slices.Contains(peer.Named, service) })
	return isNamedThere && slices.Contains(p.Own.Named, service)
}
