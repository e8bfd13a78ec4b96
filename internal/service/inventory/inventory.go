// Package inventory reports a node's services from its directory of containers, and merges all nodes' reports for
// `stellar service ls`. Its Watcher notices a service that has no ready replica.
//
// A report covers only the containers of Stellar's networks and compose projects, including stopped containers. It is
// collected on demand, and is never replicated by Raft. If a node or a container engine does not answer, its services
// are shown as unknown, never as stopped. For diagnosis, a report also lists the plain networks of Docker's containers.
//
// The package runs in the agent. Start reading at service.go.
package inventory

import "stellar.io/stellar/internal/service"

// Inventory reports the services of one node. It is safe for concurrent use.
type Inventory struct {
	node  string
	parts service.Ready
}

// New returns the inventory of the named node.
func New(node string, parts service.Ready) *Inventory { return &Inventory{node: node, parts: parts} }
