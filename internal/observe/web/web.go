// Package web serves a page on which an operator sees what the agent knows: what the
// internet can reach, machines and the paths between them, services, networks, names,
// published ports, endpoints, subnets, routes, Raft and events. It is read-only.
//
// The page is for people on this machine, or at the other end of their ssh: it is
// served on a loopback address alone, to connections from loopback addresses alone,
// and says nothing without the token (see guard.go for what is refused and why). The
// files below page/ are the source that browsers get: no framework, no build step,
// nothing from other hosts.
package web

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/httpd"
	"stellar.io/stellar/internal/network/dns/zone"
)

const (
	askTimeout = 10 * time.Second
	// maxConnections are those of maxStreams pages, and some for what these ask.
	maxConnections = 4 * maxStreams
)

// Source is what the page shows. Its methods are called from several goroutines at
// once, must end when ctx does and work in every state of the node; an *api.Error
// reaches the page with its hint.
type Source interface {
	Version(ctx context.Context) (api.VersionInfo, error)
	Status(ctx context.Context) (api.StatusReport, error)
	// Events calls send for the newest q.Tail remembered events at or after q.Since,
	// oldest first, and with q.Follow for each new one until ctx ends.
	Events(ctx context.Context, q api.EventQuery, send func(api.Event) error) error
	Nodes(ctx context.Context) ([]api.Node, error)
	Subnets(ctx context.Context) ([]api.Subnet, error)
	// ClusterEndpoints are this node's endpoints, whole, and of the other nodes
	// what the replicated state says.
	ClusterEndpoints(ctx context.Context) ([]api.Endpoint, error)
	// PeerEndpoints requests another node's endpoints from its agent.
	PeerEndpoints(ctx context.Context, nodeID string) ([]api.Endpoint, error)
	// Condition asks all nodes for their status, services and forwarded ports.
	Condition(ctx context.Context) (Condition, error)
	// PublicPorts asks all nodes what the internet can reach.
	PublicPorts(ctx context.Context) (api.PublicView, error)
	Topology(ctx context.Context) (Topology, error)
	Networks(ctx context.Context) ([]api.Network, []api.NetworkGrant, error)
	// Names returns the zone of this node's DNS server. The caller may modify the result.
	Names(ctx context.Context) ([]zone.Entry, error)
	// Endpoint returns all about one of this node.
	Endpoint(ctx context.Context, ref api.EndpointRef) (api.EndpointDetail, error)
	Routes(ctx context.Context) ([]api.Route, error)
	// RouteDrift asks the kernel now and returns what is not as it should be.
	RouteDrift(ctx context.Context) ([]api.Route, error)
	RaftPeers(ctx context.Context) ([]api.RaftPeer, error)
	RaftStats(ctx context.Context) (api.RaftStats, error)
}

// Condition is the state of the cluster at one moment. The first screen and the views of services and ports show the
// same Condition.
type Condition struct {
	Services api.ServiceList
	External []api.CheckFinding // the faults of the external services
	Forwards []api.PortForward  // probed
	// Report has the findings of `stellar check` about the above, and about the agents. Its Notes say what is unknown.
	Report api.CheckReport
}

// Server serves the page. Make it with New.
type Server struct {
	src     Source
	token   string
	log     *slog.Logger
	views   *views
	streams chan struct{} // one element for each stream that is served
}

// New returns a server that does not serve yet. token must not be empty; a nil
// logger discards.
func New(src Source, token string, logger *slog.Logger) *Server {
	if logger == nil {
		logger = slog.New(slog.DiscardHandler)
	}
	return &Server{src: src, token: token, log: logger, views: newViews(src), streams: make(chan struct{}, maxStreams)}
}

// Run serves on l until ctx ends, then ends streams, lets answers under way finish
// for a moment and closes l. It may be called once.
func (s *Server) Run(ctx context.Context, l net.Listener) error {
	srv := httpd.Server{Name: "the web page", Handler: s.Handler(ctx), Connections: maxConnections, Brief: true, Logger: s.log}
	defer s.views.peers.stop()
	return srv.Run(ctx, l)
}

// Handler returns what Run serves. Streams end when ctx does.
func (s *Server) Handler(ctx context.Context) http.Handler {
	data := http.NewServeMux()
	data.HandleFunc("GET /api/summary", serveJSON(s.summary))
	data.HandleFunc("GET /api/overview", serveJSON(s.overview))
	data.HandleFunc("GET /api/topology", serveJSON(s.topology))
	data.HandleFunc("GET /api/machines", serveJSON(s.machines))
	data.HandleFunc("GET /api/services", serveJSON(s.services))
	data.HandleFunc("GET /api/networks", serveJSON(s.networks))
	data.HandleFunc("GET /api/grants", serveJSON(s.grants))
	data.HandleFunc("GET /api/names", serveJSON(s.names))
	data.HandleFunc("GET /api/ports", serveJSON(s.ports))
	data.HandleFunc("GET /api/map", serveJSON(s.blocks))
	data.HandleFunc("GET /api/nodes", serveTable(s.views.rows, nodeListing))
	data.HandleFunc("GET /api/endpoints", serveJSON(s.endpoints))
	data.HandleFunc("GET /api/endpoint", serveJSON(s.endpoint))
	data.HandleFunc("GET /api/routes", serveJSON(s.routes))
	data.HandleFunc("GET /api/raft", serveJSON(s.raft))
	data.HandleFunc("GET /api/events", func(w http.ResponseWriter, r *http.Request) { s.events(ctx, w, r) })
	mux := http.NewServeMux()
	mux.Handle("/api/", s.authorized(data))
	mux.HandleFunc("/", serveAsset)
	return local(mux)
}
