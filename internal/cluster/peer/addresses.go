package peer

import (
	"net"
	"net/netip"
	"net/url"
	"strconv"
	"time"

	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/ipam"
)

// Route describes how to reach a node, according to the replicated state.
type Route struct {
	// Listed holds the addresses that the replicated state lists for the node, best first.
	Listed []string
	// Relays are the servers that may have a connection to the node. It is empty if the node can be dialled directly.
	Relays []ipam.NodeID
	// Hidden is true if the node is behind another site's NAT, so its addresses are tried last.
	Hidden bool
}

// addresses is the address information that both sides exchange in their greetings. It is encoded as a URL query in the
// greeting's reason field, which earlier releases ignore.
type addresses struct {
	own  []string // the sender's candidates
	port uint16   // the port at which the sender can be reached
	// peer tells the recipient of the greeting how its own address appears from the other end of the connection.
	peer   netip.AddrPort
	target ipam.NodeID // the destination of a Relay connection, or "" for the server itself

	start Start // the sender's
	// copyOf and copyAt report a copy of the recipient: they are the recipient's start value and the copy's addresses.
	copyOf string
	copyAt []string
	// laterCopy asks the recipient for a proof against another start of its node. copyProof is the answer, or a part of a
	// report. See Port.proveCopy.
	laterCopy Start
	copyProof string
}

func (a addresses) encode() string {
	v := url.Values{"own": a.own}
	if a.port != 0 {
		v.Set("port", strconv.Itoa(int(a.port)))
	}
	if a.peer.IsValid() {
		v.Set("peer", a.peer.String())
	}
	// The remaining keys sort first, so they survive if a long greeting is truncated.
	if !a.start.Value.IsZero() {
		v.Set("agent", a.start.encode())
	}
	if len(a.copyAt) > 0 {
		v["copy-of"], v["copy-at"] = []string{a.copyOf}, a.copyAt
	}
	if !a.laterCopy.Value.IsZero() {
		v.Set("copy-later", a.laterCopy.encode())
	}
	if a.copyProof != "" {
		v.Set("copy-proof", a.copyProof)
	}
	if a.target != "" {
		v.Set("node", string(a.target))
	}
	return v.Encode()
}

// parseAddresses decodes the addresses in a greeting, and ignores invalid values.
func parseAddresses(text string) addresses {
	v, _ := url.ParseQuery(text)
	a := addresses{own: v["own"], target: ipam.NodeID(v.Get("node")), start: parseStart(v.Get("agent")), copyOf: v.Get("copy-of"), copyAt: v["copy-at"]}
	a.laterCopy, a.copyProof = parseStart(v.Get("copy-later")), v.Get("copy-proof")
	if port, err := strconv.ParseUint(v.Get("port"), 10, 16); err == nil {
		a.port = uint16(port)
	}
	a.peer, _ = netip.ParseAddrPort(v.Get("peer"))
	return a
}

// ownAddresses returns the addresses that this node sends in its greeting on the connection.
func (p *Port) ownAddresses(raw net.Conn) addresses {
	a := addresses{own: p.cfg.Own(), peer: remoteAddr(raw), start: p.cfg.Start}
	for _, c := range a.own {
		if at, err := netip.ParseAddrPort(c); err == nil && a.port == 0 {
			a.port = at.Port()
		}
	}
	return a
}

// learn records the addresses from an admitted peer's greeting, and reports the sighting. The handshake has begun at
// the given time.
func (p *Port) learn(c *conn, said addresses, began time.Time) {
	p.cfg.OnSighting(p.sightingOf(c, said, began))
	id := c.peer.Node
	if p.cfg.Candidates == nil || p.isSelf(id) {
		return
	}
	if len(said.own) > 0 {
		p.cfg.Candidates.Announced(id, said.own)
	}
	from := remoteAddr(c.raw)
	switch {
	case !from.IsValid():
	case c.peer.Inbound && said.port != 0:
		p.cfg.Candidates.Observed(id, netip.AddrPortFrom(from.Addr(), said.port))
		p.cfg.OnDialled(said.peer)
	case !c.peer.Inbound && said.peer.IsValid() && c.peer.Role == pki.RoleServer:
		p.cfg.OnObserved(id, said.peer.Addr())
	}
}

func (p *Port) isSelf(id ipam.NodeID) bool {
	own, _ := p.cfg.TLS.Identity()
	return own.Node == id
}

// remoteAddr returns the remote address of a TCP connection, or the zero value for a relayed connection.
func remoteAddr(raw net.Conn) netip.AddrPort {
	t, ok := raw.RemoteAddr().(*net.TCPAddr)
	if _, relayed := raw.(stream); !ok || relayed {
		return netip.AddrPort{}
	}
	return netip.AddrPortFrom(t.AddrPort().Addr().Unmap(), t.AddrPort().Port())
}
