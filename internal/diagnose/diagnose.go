// Package diagnose answers on one node what an operator asks when packets do not arrive:
// `stellar check`, `trace`, `ping` and `connectivity test`. It asks the other nodes for
// their part and puts the answers together. What is found on a host is the matter of the
// packages below: host reads, check and trace judge, cause has the names.
package diagnose

import (
	"context"
	"log/slog"
	"net/netip"
	"sync"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/linux/hold"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
	"stellar.io/stellar/routes"
)

// Node is the node that a Backend speaks for.
type Node interface {
	// Status is what the node says of itself, in every state.
	Status(ctx context.Context) (api.StatusReport, error)
	// EndpointsElsewhere returns the endpoints of the nodes that answer.
	EndpointsElsewhere(ctx context.Context) ([]api.Endpoint, []api.SilentNode, error)
}

// Cluster are the other nodes.
type Cluster interface {
	View(func(*ipam.State)) // of the replicated state
	// EachPeer calls fn for all other members, several at once, and returns when all have
	// returned.
	EachPeer(fn func(ipam.Node))
	NameOf(id ipam.NodeID) string
	// Voters are the names of the nodes that elect the leader.
	Voters() []string
	// UnnamedVoters are the other voters that the state lacks, named as by Voters.
	UnnamedVoters() []ipam.Node
	// Monitored returns the peer monitor's snapshot.
	Monitored() monitor.Snapshot
	// Undecided says that there can be no leader while the nodes with these names are
	// silent; "" when there can be one.
	Undecided(silent []string) string
	// Relay returns a client that passes the request of ctx on to another node, which has
	// been seen to answer. A request that came from another node goes no further.
	Relay(ctx context.Context, id ipam.NodeID, address string) (*client.Client, error)
	// RelayTo is Relay without a look whether the node answers, for all requests. The node
	// has an Address.
	RelayTo(ctx context.Context, id ipam.NodeID, address string) *client.Client
}

// Parts are what a node has that holds its subnet.
type Parts struct {
	Cluster
	Network ipam.Network
	Subnet  ipam.Subnet    // its mode is that of the kernel
	Gateway netip.Addr     // of the node's containers
	Address netip.AddrPort // of this host, where other nodes' connections arrive; zero: nowhere, nor can it ask them
	Wants   func() routes.Wants
	// Tunnels says what keeps packets from nodes on other links.
	Tunnels func([]routes.Peer, monitor.Snapshot) []cause.Finding
	// TunnelEndpoints returns by name from where the peers' WireGuard packets come.
	TunnelEndpoints func() map[string]netip.AddrPort

	Net   *netsetup.Network
	Agent *agent.Agent
	Hold  *hold.Holder // nil: switched off
}

// Backend implements server.HostChecker, server.Tracer and server.Connectivity.
type Backend struct {
	cfg  config.Config
	id   membership.Identity
	log  *slog.Logger
	node Node
	// parts says what is missing before there are any.
	parts func() (*Parts, error)

	checking sync.Mutex // one check of the host at a time: it runs programs
	loans    *loans
}

var (
	_ server.HostChecker  = (*Backend)(nil)
	_ server.Tracer       = (*Backend)(nil)
	_ server.Connectivity = (*Backend)(nil)
)

// New returns the backend of a node. parts says what is missing before there are any.
// SweepLoans is to run while the node is up.
func New(cfg config.Config, id membership.Identity, log *slog.Logger, node Node, parts func() (*Parts, error)) *Backend {
	return &Backend{cfg: cfg, id: id, log: log, node: node, parts: parts, loans: newLoans()}
}
