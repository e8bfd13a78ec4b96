package dns

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/miekg/dns"
	"golang.org/x/sys/unix"
)

// The local socket speaks HTTP. Who may open it may read; only the server's own user, whose
// the agent is, may change.
const (
	pathFeed   = "/feed"   // POST: updates as lines of JSON, for as long as the agent lives
	pathNames  = "/names"  // GET: []Entry
	pathQuery  = "/query"  // POST: a question as DNS has it; the answer that containers of ?network= get, or ?client=ADDRESS
	pathAskers = "/askers" // GET: the []Asker of ?name=
	pathStatus = "/status" // GET: Status
	pathStop   = "/stop"   // POST
	pathProbe  = "/probe"  // POST: probes the upstream servers; []Upstream
)

// Protocol is raised when a server must understand more of the feed. A server of protocol 0
// ignores Settings.Forwarded.
const Protocol = protocolRecords

// The first protocols whose servers understand Update.IPv6 and Update.ChangedRecords.
const ProtocolIPv6, protocolRecords = 2, 3

// Status is what the server tells about itself.
type Status struct {
	Version   string     `json:"version"`
	Protocol  int        `json:"protocol"`
	Listen    netip.Addr `json:"listen,omitzero"`
	Bound     bool       `json:"bound"`             // it holds the port at Listen
	Current   bool       `json:"current"`           // the agent tells what is new
	Problem   string     `json:"problem,omitempty"` // why it does not answer
	Questions uint64     `json:"questions"`
	Refused   uint64     `json:"refused"`          // beyond a container's share
	Silent    []string   `json:"silent,omitempty"` // machines that are left out
	// Upstreams are the host's resolvers, as of their last queries and probes.
	Upstreams []Upstream `json:"upstreams,omitempty"`
}

// Entry is one name and one of the things that it stands for.
type Entry struct {
	Name  string `json:"name"`
	Type  string `json:"type"`  // A, AAAA or CNAME
	Value string `json:"value"` // an address, or a name
	Node  string `json:"node,omitempty"`
	// Source is what gives the name: host, service, machine or record.
	Source    string `json:"source"`
	Container string `json:"container,omitempty"` // NAMESPACE/CONTAINER
	// State is "answered", or why it is not: "not ready" or "machine does not answer".
	State string `json:"state"`
	// Shared: others have the same name, and all are answered.
	Shared bool `json:"shared,omitempty"`
}

type peerKey struct{}

// Control serves the local socket until ctx ends, and closes l. stop is called when somebody
// ends the server, with the process that has taken its place, 0 without one.
func (s *Server) Control(ctx context.Context, l net.Listener, stop func(successor int)) error {
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+pathNames, func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, s.zone.Entries()) })
	mux.HandleFunc("GET "+pathStatus, func(w http.ResponseWriter, _ *http.Request) { writeJSON(w, s.Status()) })
	mux.HandleFunc("POST "+pathQuery, s.query)
	mux.HandleFunc("GET "+pathAskers, s.askers)
	mux.HandleFunc("POST "+pathProbe, func(w http.ResponseWriter, r *http.Request) {
		s.host.probeAll(r.Context(), false)
		writeJSON(w, s.host.report())
	})
	mux.HandleFunc("GET "+pathZone, trusted(s.serveZone))
	mux.HandleFunc("POST "+pathFeed, trusted(s.takeFeed))
	mux.HandleFunc("POST "+pathRelay, trusted(s.takeRelay))
	mux.HandleFunc("POST "+pathPeers, trusted(s.servePeers))
	mux.HandleFunc("POST "+pathStop, trusted(func(http.ResponseWriter, *http.Request) { stop(0) }))
	mux.HandleFunc("POST "+pathSucceed, trusted(s.takeSuccessor(stop)))
	h := &http.Server{
		Handler: mux, ReadHeaderTimeout: idleConn, IdleTimeout: idleConn, MaxHeaderBytes: 1 << 14,
		BaseContext: func(net.Listener) context.Context { return ctx },
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			return context.WithValue(ctx, peerKey{}, mayChange(c))
		},
	}
	done := context.AfterFunc(ctx, func() { h.Close() })
	defer done()
	if err := h.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// mayChange reports whether the peer is root or the server's own user.
func mayChange(c net.Conn) (yes bool) {
	u, ok := c.(syscall.Conn)
	if !ok {
		return false
	}
	r, err := u.SyscallConn()
	if err != nil {
		return false
	}
	_ = r.Control(func(fd uintptr) {
		cred, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
		yes = err == nil && (cred.Uid == 0 || int(cred.Uid) == os.Geteuid())
	})
	return yes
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
	_ = json.NewEncoder(w).Encode(v) // who asked has gone
}

// Status tells about the server.
func (s *Server) Status() Status {
	out := Status{Version: s.cfg.Version, Listen: s.settings.Load().Listen, Questions: s.served.Load(), Refused: s.refused.Load()}
	out.Upstreams = s.host.report()
	s.mu.Lock()
	out.Protocol, out.Bound = Protocol, s.sockets != nil
	s.mu.Unlock()
	if p := s.problem.Load(); p != nil {
		out.Problem = *p
	}
	s.zone.mu.RLock()
	defer s.zone.mu.RUnlock()
	out.Current = s.zone.current
	for id := range s.zone.silent {
		if m, ok := s.zone.machines[id]; ok {
			out.Silent = append(out.Silent, m.Name)
		}
	}
	slices.Sort(out.Silent)
	return out
}

// Entries lists the zone, by name.
func (z *Zone) Entries() []Entry {
	z.mu.RLock()
	defer z.mu.RUnlock()
	out := []Entry{}
	for _, full := range z.names.sorted() {
		n := z.names.get(full)
		shown := strings.TrimSuffix(full, ".")
		if len(n.machines) > 0 {
			for _, a := range z.machineAddrs(full, netip.Addr{}) {
				out = append(out, Entry{Name: shown, Type: Record{Addr: a}.Type(), Value: a.String(), Source: "machine", State: answered})
			}
		}
		for _, a := range n.hosts {
			if z.hosts.get(a).hiddenID(full) {
				continue
			}
			e := z.entry(shown, z.hosts.get(a), "host")
			e.Shared = len(n.hosts) > 1
			out = append(out, z.withAAAA(e, z.hosts.get(a))...)
		}
		for _, a := range n.ready {
			h := z.hosts.get(a)
			e := z.entry(shown, h, "service")
			if h.Unready && e.State == answered {
				e.State = "not ready"
			}
			out = append(out, z.withAAAA(e, h)...)
		}
		for _, r := range z.records[full] {
			out = append(out, r.entry(shown))
		}
	}
	return out
}

const answered = "answered"

// entry describes a container's name. The caller has locked z.
func (z *Zone) entry(full string, h Host, source string) Entry {
	e := Entry{Name: full, Type: "A", Value: h.Addr.String(), Node: z.machines[h.Node].Name, Source: source, Container: h.Owner, State: answered}
	if z.silent[h.Node] {
		e.State = "machine does not answer"
	}
	return e
}

func (r Record) entry(full string) Entry {
	return Entry{Name: full, Type: r.Type(), Value: r.Value(), Source: "record", State: answered}
}

// Type is A, AAAA or CNAME.
func (r Record) Type() string {
	switch {
	case r.Target != "":
		return dns.TypeToString[dns.TypeCNAME]
	case r.Addr.Is6():
		return dns.TypeToString[dns.TypeAAAA]
	}
	return dns.TypeToString[dns.TypeA]
}

// Value is the address or, without its last dot, the other name.
func (r Record) Value() string {
	if r.Target != "" {
		return strings.TrimSuffix(r.Target, ".")
	}
	return r.Addr.String()
}
