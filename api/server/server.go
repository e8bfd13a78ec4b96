// Package server serves a Backend as the services of stellar/v1 (Connect, gRPC
// and gRPC-Web; HTTP/1.1 and HTTP/2 without TLS) on the local socket.
//
// Who may call is decided when a connection is accepted, from the kernel's word
// on the peer: uid 0, the server's own uid, and the members of one group. All
// others are told so and get nothing else.
package server

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"strconv"

	"stellar.io/stellar/api/internal/rpc"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/api/stellar/v1/stellarv1connect"
	"stellar.io/stellar/internal/base/httpd"
)

// maxConnections is enough for the CNI plugins and runtimes of all containers that a
// node can have, each waiting for its network.
const maxConnections = 4096

// Server serves one backend. Make it with New.
type Server struct {
	backend Backend
	log     *slog.Logger
}

// New returns a server that does not serve yet. A nil logger discards.
func New(b Backend, logger *slog.Logger) *Server {
	if logger == nil {
		logger = slog.New(slog.DiscardHandler)
	}
	return &Server{backend: b, log: logger}
}

// Run serves on l until ctx ends, then lets answers under way finish for a
// moment, ends streams, closes l and returns nil. It may be called once.
func (s *Server) Run(ctx context.Context, l *Listener) error {
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	protocols.SetUnencryptedHTTP2(true)
	srv := httpd.Server{
		Name: l.path, Handler: s.handler(), Protocols: protocols, Logger: s.log,
		Connections: maxConnections, Caller: func(c net.Conn) string { return strconv.Itoa(c.(*peerConn).peer.uid) },
		// Requests outlive ctx for the grace; streams watch ctx by this value.
		ConnContext: func(requests context.Context, c net.Conn) context.Context {
			return withPeer(context.WithValue(requests, servingKey{}, ctx), c)
		},
	}
	return errors.Join(srv.Run(ctx, l), l.Close())
}

// servingKey finds, in the context of a request, the context of Run.
type servingKey struct{}

// serving returns the context of the Run that serves the request of ctx.
func serving(ctx context.Context) context.Context {
	if run, ok := ctx.Value(servingKey{}).(context.Context); ok {
		return run
	}
	return context.Background()
}

// mux mounts the services. It passes the error of each unary handler through rpc.Error, and the handlers of streams
// call rpc.Error themselves.
func (s *Server) mux() *http.ServeMux {
	opts := append(rpc.HandlerOptions(s.log), rpc.ConvertErrors(func(_ context.Context, err error) error { return rpc.Error(err) }))
	mux := http.NewServeMux()
	mux.Handle(stellarv1connect.NewAgentHandler(agentHandler{s}, opts...))
	mux.Handle(stellarv1connect.NewClusterHandler(clusterHandler{s}, opts...))
	mux.Handle(stellarv1connect.NewEndpointsHandler(endpointsHandler{s}, opts...))
	mux.Handle(stellarv1connect.NewAttachmentsHandler(attachmentsHandler{s}, opts...))
	mux.Handle(stellarv1connect.NewNodesHandler(nodesHandler{s}, opts...))
	mux.Handle(stellarv1connect.NewIpamHandler(ipamHandler{s}, opts...))
	mux.Handle(stellarv1connect.NewCheckerHandler(checkHandler{s}, opts...))
	mux.Handle(stellarv1connect.NewRoutesHandler(routesHandler{s}, opts...))
	mux.Handle(stellarv1connect.NewRaftHandler(raftHandler{s}, opts...))
	mux.Handle(stellarv1connect.NewDebugHandler(debugHandler{s}, opts...))
	mux.Handle(stellarv1connect.NewConnectivityHandler(connectivityHandler{s}, opts...))
	mux.Handle(stellarv1connect.NewTraceHandler(traceHandler{s}, opts...))
	mux.Handle(stellarv1connect.NewClientsHandler(clientsHandler{s}, opts...))
	mux.Handle(stellarv1connect.NewNetworksHandler(networksHandler{s}, opts...))
	mux.Handle(stellarv1connect.NewDockerHandler(dockerHandler{s}, opts...))
	mux.Handle(stellarv1connect.NewBackupsHandler(backupsHandler{s}, opts...))
	mux.Handle(stellarv1connect.NewPortsHandler(portsHandler{s}, opts...))
	mux.Handle(stellarv1connect.NewServicesHandler(servicesHandler{s}, opts...))
	return mux
}

// handler lets only those through that the kernel has named and Listen's group
// admits.
func (s *Server) handler() http.Handler {
	mux := s.mux()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p := peerOf(r.Context())
		if p.allowed {
			mux.ServeHTTP(w, r)
			return
		}
		s.log.Warn("caller refused", "uid", p.uid, "pid", p.pid)
		w.Header().Set("Connection", "close")
		err := rpc.Error(rpc.NeedsRoot("uid %d may not use the agent", p.uid).
			WithHint("run as root or as a member of the group stellar"))
		rpc.Refuse(w, r, err, http.StatusForbidden)
	})
}

// audit logs a change that a caller asked for.
func (s *Server) audit(ctx context.Context, msg string, attrs ...any) {
	if c, ok := peerapi.CallerOf(ctx); ok {
		s.log.Info(msg, append(attrs, "from", c.Name, "by", relayedFor(ctx))...)
		return
	}
	p := peerOf(ctx)
	s.log.Info(msg, append(attrs, "uid", p.uid, "pid", p.pid)...)
}
