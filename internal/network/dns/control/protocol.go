package control

import (
	"net/netip"
)

// The local socket speaks HTTP. Who may open it may read; only the server's own user, whose
// the agent is, may change.
const (
	PathFeed    = "/feed"    // POST: updates as lines of JSON, for as long as the agent lives
	PathNames   = "/names"   // GET: []Entry
	PathQuery   = "/query"   // POST: a question as DNS has it; the answer that containers of ?network= get, or ?client=ADDRESS
	PathAskers  = "/askers"  // GET: the []Asker of ?name=
	PathStatus  = "/status"  // GET: Status
	PathStop    = "/stop"    // POST
	PathProbe   = "/probe"   // POST: probes the upstream servers; []Upstream
	PathPeers   = "/peers"   // POST: a monitor.Update; the monitor.Snapshot
	PathSucceed = "/succeed" // POST: the path of the program
	// PathZone returns the zone as an Update. With ?node=ID it has only that node's hosts and the
	// fetched ones.
	PathZone = "/zone"
	// PathRelay takes a Relay by POST. A server that lacks its socket answers 101, then reads the
	// descriptor with one byte, and confirms with another.
	PathRelay = "/relay"
	// PathRelayTCP is PathRelay for the descriptors of dnsrelay.OpenTCP. Servers of earlier releases answer 404.
	PathRelayTCP = "/relay/tcp"
)

// Protocol is raised when a server must understand more of the feed. A server of protocol 0
// ignores Settings.Forwarded.
const Protocol = 4

// The first protocols whose servers understand Update.IPv6, Update.ChangedRecords and Update.Placed.
const ProtocolIPv6, ProtocolRecords, ProtocolPlaced = 2, 3, 4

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
	Silent    []string   `json:"silent,omitempty"` // dead machines
	// Upstreams are the host's resolvers, as of their last queries and probes.
	Upstreams []Upstream `json:"upstreams,omitempty"`
}

// Upstream is one of the host's resolvers.
type Upstream struct {
	Address netip.AddrPort `json:"address"`
	// Problem says why it resolves nothing, such as "does not answer"; "" if it works.
	Problem string `json:"problem,omitempty"`
}
