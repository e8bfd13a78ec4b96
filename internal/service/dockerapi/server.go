package dockerapi

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"regexp"
	"sync"
	"sync/atomic"
	"time"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/httpd"
)

const (
	// MaxConnections limits the connections to one socket. At the limit, a new connection evicts an idle one.
	MaxConnections = 128
	// MaxStreams limits the concurrent event streams. Without this limit, long-lived streams could occupy every
	// connection and block other requests.
	MaxStreams = 64

	// apiVersion is the Docker API version that the server advertises. A request may name any version, because the
	// served fields have not changed since minAPIVersion.
	apiVersion    = "1.47"
	minAPIVersion = "1.24"

	writeTimeout = 30 * time.Second // how long a client may take to read a response or an event
	readyTimeout = 15 * time.Second // how long a request waits for the first List.Set

	// During shutdown, the server keeps serving briefly so that Traefik can finish inspecting containers.
	// A failed inspect request would make Traefik drop that container's routes.
	drainPause   = 200 * time.Millisecond // Stop once no request has arrived for this long.
	drainTimeout = 2 * time.Second        // Stop after this long even if requests keep arriving.
)

// Server serves one List over Docker's API. It logs nothing, because a request's filters may quote container labels,
// and labels can hold secrets.
type Server struct {
	List    *List
	Node    string // this machine's name
	Version string // Stellar's version
	// PinClient is an optional hook that runs before Docker-assigned addresses are sent to a client process. It should
	// pin each address to its current container, so that the client cannot reach the wrong container if Docker reuses
	// the address. If it returns false, the server sends Stellar's addresses instead.
	PinClient func(pid int) bool
	// PrepareFor is an optional hook that runs before a connection first gets anything from List. It may block until
	// List suits the client. If it returns false, the request fails with status 503.
	PrepareFor func(pid int, userAgent string) bool
}

type handler struct {
	Server
	stopped  <-chan struct{}
	requests atomic.Int64 // counts all requests
	streams  atomic.Int64 // counts the open event streams
}

// connection is the state of a client's connection. It needs no lock, because HTTP/1 serves the requests on a
// connection one at a time.
type connection struct {
	pid        int  // the client's process; 0 if it is unknown
	isPinned   bool // Server.PinClient has succeeded
	isPrepared bool // Server.PrepareFor has succeeded
	hasListed  bool
	eventCount int // snapshot.eventCount when the client last listed the containers
}

type connectionKey struct{}

func connectionOf(r *http.Request) *connection {
	return r.Context().Value(connectionKey{}).(*connection)
}

// Run serves until ctx ends, and closes the listener.
func (s Server) Run(ctx context.Context, l net.Listener) error {
	serving, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	h := &handler{Server: s, stopped: serving.Done()}
	draining := drainingListener{Listener: l, stopAccepting: sync.OnceValue(l.Close), closed: make(chan struct{})}
	defer context.AfterFunc(ctx, func() {
		// Ignoring the error is safe: draining.Close returns the same error later.
		_ = draining.stopAccepting()
		h.drain()
		stop()
	})()
	return httpd.Server{
		Name: "discovery", Handler: h, Connections: MaxConnections,
		Caller: func(net.Conn) string { return "" },
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			return context.WithValue(ctx, connectionKey{}, &connection{pid: clientPID(c)})
		},
	}.Run(serving, draining)
}

// drainingListener lets the server stop accepting connections early in its shutdown. Open connections are still served.
//
// With a plain listener, net/http would accept a late client and then drop the request. Not accepting is better:
// if systemd holds the socket open, the client waits in the backlog until the agent has restarted.
type drainingListener struct {
	net.Listener
	stopAccepting func() error
	closed        chan struct{}
}

func (l drainingListener) Close() error {
	close(l.closed) // This cannot panic, because net/http calls Close only once.
	return l.stopAccepting()
}

func (l drainingListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if errors.Is(err, net.ErrClosed) {
		<-l.closed
	}
	return c, err
}

func (h *handler) drain() {
	seen := int64(-1)
	for begin := time.Now(); seen != h.requests.Load() && time.Since(begin) < drainTimeout; {
		seen = h.requests.Load()
		time.Sleep(drainPause)
	}
}

var versionPrefix = regexp.MustCompile(`^/v[0-9]+\.[0-9]+`)

func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h.requests.Add(1)
	w.Header().Set("Api-Version", apiVersion)
	w.Header().Set("Ostype", "linux")
	w.Header().Set("Content-Type", "application/json")
	// No supported request has a body. If a client announces a body anyway, limit how long net/http waits for it.
	if r.ContentLength != 0 {
		// SetReadDeadline fails only on a closed connection, which needs no deadline.
		_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(writeTimeout))
	}
	extendDeadline(w)
	err := h.serve(w, r, r.URL.Path[len(versionPrefix.FindString(r.URL.Path)):])
	// The write deadline may have expired during a long event stream. Extend it so that net/http can end the response.
	extendDeadline(w)
	// Only a statusError is sent to the client. Any other error means that the client has disconnected.
	if refusal, ok := errors.AsType[*statusError](err); ok {
		w.WriteHeader(refusal.status)
		_ = writeJSON(w, refusal)
	}
}

func (h *handler) serve(w http.ResponseWriter, r *http.Request, path string) error {
	isGetOrHead := r.Method == http.MethodGet || r.Method == http.MethodHead
	if path == "/_ping" && isGetOrHead {
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		_, err := io.WriteString(w, "OK")
		return err
	}
	answer := h.route(path)
	if answer == nil || r.Method != http.MethodGet {
		return forbidden(r)
	}
	if !chans.Closed(h.List.ready) {
		ctx, cancel := context.WithTimeout(r.Context(), readyTimeout)
		defer cancel()
		if !chans.Wait(ctx, h.List.ready) {
			return unavailable("Stellar is still collecting the containers; `stellar check` names the cause if this lasts")
		}
	}
	c := connectionOf(r)
	if h.PrepareFor != nil && !c.isPrepared {
		c.isPrepared = h.PrepareFor(c.pid, r.UserAgent())
		if !c.isPrepared {
			return unavailable("Stellar's discovery socket is closing")
		}
	}
	return answer(w, r, h.snapshotFor(c, path))
}

// snapshotFor returns the current snapshot as the connection's client may see it.
func (h *handler) snapshotFor(c *connection, path string) *snapshot {
	current := h.List.current.Load()
	view := current.seenBy(c.pid)
	if view == current || h.PinClient == nil {
		return view
	}
	// Protect the client from reused Docker addresses; see Server.PinClient. Repeat this whenever the client lists the
	// containers, because it may have joined another network.
	if !c.isPinned || path == "/containers/json" {
		c.isPinned = h.PinClient(c.pid)
	}
	if !c.isPinned {
		return current
	}
	return view
}

func extendDeadline(w http.ResponseWriter) {
	// SetWriteDeadline fails only on a closed connection, which needs no deadline.
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(writeTimeout))
}

func writeJSON(w io.Writer, v any) error { return json.NewEncoder(w).Encode(v) }
