package control

import (
	"net/netip"
)

// The HTTP paths of the control socket. Any user who can open the socket may query the server. Only root and the
// server's own user may change the server's state or read PathZone.
const (
	PathFeed    = "/feed"    // POST streams zone updates as JSON lines for as long as the agent runs.
	PathNames   = "/names"   // GET returns all names as []zone.Entry.
	PathQuery   = "/query"   // POST answers a wire-format DNS query on behalf of ?client=ADDRESS or ?network=NAME.
	PathAskers  = "/askers"  // GET returns the local containers that match ?name=NAME, as []zone.Asker.
	PathStatus  = "/status"  // GET returns the Status.
	PathStop    = "/stop"    // POST stops the server.
	PathProbe   = "/probe"   // POST probes the upstream resolvers and returns []Upstream.
	PathPeers   = "/peers"   // POST passes a monitor.Update to the node liveness monitor and returns a PeersReply.
	PathSucceed = "/succeed" // POST replaces the server with the executable whose path is in the body.
	// PathZone returns the zone as a zone.Update. With ?node=ID, the reply includes only these hosts:
	//   - the hosts on that node
	//   - the hosts learned directly from a peer, rather than from the replicated state
	PathZone = "/zone"
	// PathRelay registers a container, so that the server handles the container's DNS queries:
	//  1. The client POSTs a Relay.
	//  2. If the server still needs a UDP socket in the container's network namespace, it answers with status 101.
	//  3. After status 101, the client sends one byte with the socket's descriptor attached.
	//  4. The server confirms with one byte.
	//
	// DELETE with ?owner=OWNER unregisters the container.
	PathRelay = "/relay"
	// PathRelayTCP works like PathRelay, but passes the TCP sockets from dnsrelay.OpenTCP.
	PathRelayTCP = "/relay/tcp"
)

// Protocol is the version of the zone update format. It is incremented when updates gain content that the server must
// understand.
const Protocol = 7

// Status describes the state of the DNS server.
type Status struct {
	Version   string     `json:"version"`
	Protocol  int        `json:"protocol"`
	Listen    netip.Addr `json:"listen,omitzero"`
	Bound     bool       `json:"bound"`             // The server has bound its port on the Listen address.
	Current   bool       `json:"current"`           // The agent is keeping the zone up to date.
	Problem   string     `json:"problem,omitempty"` // why the server cannot answer queries
	Questions uint64     `json:"questions"`
	Refused   uint64     `json:"refused"`          // the number of queries over a container's rate limit
	Silent    []string   `json:"silent,omitempty"` // the names of the machines that are considered dead
	// Upstreams lists the host's resolvers, each with the result of its latest query or probe.
	Upstreams []Upstream `json:"upstreams,omitempty"`
}

// Upstream is one of the host's resolvers.
type Upstream struct {
	Address netip.AddrPort `json:"address"`
	// Problem says why the resolver fails, such as "does not answer". It is empty if the resolver works.
	Problem string `json:"problem,omitempty"`
}
