package server

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"

	"stellar.io/stellar/internal/linux/peercred"
	"stellar.io/stellar/internal/network/dns/control"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
)

type peerKey struct{}

// Control serves the control socket until ctx ends, and then closes l. A shutdown request calls stop(0). A request to
// replace the server calls stop with the new server's PID.
func (s *Server) Control(ctx context.Context, l net.Listener, stop func(successor int)) error {
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+control.PathNames, func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, s.zone.Entries()) })
	mux.HandleFunc("GET "+control.PathStatus, func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, s.Status()) })
	mux.HandleFunc("POST "+control.PathQuery, s.query)
	mux.HandleFunc("GET "+control.PathAskers, s.askers)
	mux.HandleFunc("POST "+control.PathProbe, func(w http.ResponseWriter, r *http.Request) {
		s.host.probeAll(r.Context(), false)
		writeJSON(w, s.host.report())
	})
	mux.HandleFunc("GET "+control.PathZone, trusted(s.serveZone))
	mux.HandleFunc("POST "+control.PathFeed, trusted(s.takeFeed))
	mux.HandleFunc("POST "+control.PathRelay, trusted(s.takeRelay))
	mux.HandleFunc("DELETE "+control.PathRelay, trusted(func(_ http.ResponseWriter, r *http.Request) { s.relays.drain(r.Context(), r.FormValue("owner")) }))
	mux.HandleFunc("POST "+control.PathRelayTCP, trusted(s.takeRelayTCP))
	mux.HandleFunc("POST "+control.PathPeers, trusted(s.servePeers))
	mux.HandleFunc("POST "+control.PathStop, trusted(func(http.ResponseWriter, *http.Request) { stop(0) }))
	mux.HandleFunc("POST "+control.PathSucceed, trusted(s.takeSuccessor(stop)))
	h := &http.Server{
		Handler: mux, ReadHeaderTimeout: idleConn, IdleTimeout: idleConn, MaxHeaderBytes: 1 << 14,
		BaseContext: func(net.Listener) context.Context { return ctx },
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			return context.WithValue(ctx, peerKey{}, mayChange(c))
		},
	}
	done := context.AfterFunc(ctx, func() { _ = h.Close() }) // h.Serve below reports how the server ended
	defer done()
	if err := h.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// mayChange reports whether the process at the other end of c may change the server's state. The process must run as
// root or as the same user as the server.
func mayChange(c net.Conn) bool {
	peer, ok := peercred.Of(c)
	return ok && (peer.Uid == 0 || int(peer.Uid) == os.Geteuid())
}

func trusted(h http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.Context().Value(peerKey{}) != true {
			http.Error(w, "only root may do that", http.StatusForbidden)
			return
		}
		h(w, r)
	}
}

func writeJSON(w http.ResponseWriter, v any) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(v) // an error means that the client has disconnected
}

// Status returns the server's current state and counters.
func (s *Server) Status() control.Status {
	out := control.Status{Version: s.cfg.Version, Listen: s.settings.Load().Listen, Questions: s.served.Load(), Refused: s.refused.Load()}
	out.Upstreams = s.host.report()
	s.mu.Lock()
	out.Protocol, out.Bound = control.Protocol, s.sockets != nil
	s.mu.Unlock()
	if p := s.problem.Load(); p != nil {
		out.Problem = *p
	}
	out.Current, out.Silent = s.zone.Current(), s.zone.SilentMachines()
	return out
}

func (s *Server) serveZone(w http.ResponseWriter, r *http.Request) {
	u := s.zone.All()
	if node := ipam.NodeID(r.FormValue("node")); node != "" {
		u.Hosts = slices.DeleteFunc(u.Hosts, func(h zone.Host) bool {
			_, fetched := slices.BinarySearchFunc(u.Origin.Fetched, h.Addr, netip.Addr.Compare)
			return h.Node != node && !fetched
		})
	}
	writeJSON(w, u)
}
