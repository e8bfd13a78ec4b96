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

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/server"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/linux/firewall"
	"stellar.io/stellar/internal/service"
	"stellar.io/stellar/internal/service/catalog"
)

// Node is the node that a Backend speaks for.
type Node interface {
	server.Services
	// Status is what the node says of itself, in every state.
	Status(ctx context.Context) (api.StatusReport, error)
	// HasCluster reports whether the data directory has a cluster.
	HasCluster() bool
	// LocalAddress is this host's address and port for the other nodes, also before the node has a cluster.
	LocalAddress() netip.AddrPort
	// EndpointsElsewhere returns the endpoints of the nodes that answer.
	EndpointsElsewhere(ctx context.Context) ([]api.Endpoint, []api.SilentNode, error)
	// PortForwards is that of server.Ports.
	PortForwards(ctx context.Context, q api.PortForwardQuery) ([]api.PortForward, error)
	// DockerRenumberings returns the old and new addresses of the managed Docker networks.
	DockerRenumberings(ctx context.Context) ([]firewall.Renumbering, error)
	// ListDockerNetworks returns Docker's networks with their states and problems.
	ListDockerNetworks(ctx context.Context) ([]api.DockerNetwork, error)
	// UnroutedApps returns the containers of all nodes that have Traefik's labels, but have forgotten the proxy's network.
	UnroutedApps() []catalog.UnroutedApp
}

// parts are the node's, with the methods of this package.
type parts struct{ *service.Parts }

// Backend implements server.HostChecker, server.Tracer and server.Connectivity.
type Backend struct {
	cfg   config.Config
	id    membership.Identity
	log   *slog.Logger
	node  Node
	ready service.Ready

	checking sync.Mutex // one check of the host at a time: it runs programs
	loans    *loans
	probes   *probePool
}

var (
	_ server.HostChecker  = (*Backend)(nil)
	_ server.Tracer       = (*Backend)(nil)
	_ server.Connectivity = (*Backend)(nil)
)

// New returns the backend of a node. parts says what is missing before there are any.
func New(cfg config.Config, id membership.Identity, log *slog.Logger, node Node, ready service.Ready) *Backend {
	return &Backend{cfg: cfg, id: id, log: log, node: node, ready: ready, loans: newLoans(), probes: &probePool{log: log, open: map[probeSlot]*probeEndpoint{}}}
}

func (b *Backend) parts() (*parts, error) {
	p, err := b.ready()
	if err != nil {
		return nil, err
	}
	return &parts{p}, nil
}
