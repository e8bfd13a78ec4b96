package peer

import (
	"net"
	"net/netip"
	"net/url"
	"strconv"

	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/ipam"
)

// Route is what the replicated state says about the ways to a node.
type Route struct {
	// Listed are the node's addresses, best first.
	Listed []string
	// Relays are servers that may have a connection to the node; none for a node that can be dialled.
	Relays []ipam.NodeID
	// Hidden: the node is behind the NAT of another site, so its addresses are the last resort.
	Hidden bool
}

// addresses is what an accepted greeting says about the addresses of both sides. It travels as a
// URL query in the greeting's reason, which earlier versions ignore.
type addresses struct {
	own  []string // the sender's candidates
	port uint16   // on which the sender may be reached
	// peer is the other side as the sender sees it: the address that a client has dialled, or
	// the one that a server's connection comes from.
	peer   netip.AddrPort
	target ipam.NodeID // of a connection for Relay; "": the server itself
}

func (a addresses) encode() string {
	v := url.Values{"own": a.own}
	if a.port != 0 {
		v.Set("port", strconv.Itoa(int(a.port)))
	}
	if a.peer.IsValid() {
		v.Set("peer", a.peer.String())
	}
	if a.target != "" {
		v.Set("node", string(a.target)) // sorts first: a greeting that is too long loses its end
	}
	return v.Encode()
}

// parseAddresses leaves out what it cannot read.
func parseAddresses(text string) addresses {
	v, _ := url.ParseQuery(text)
	a := addresses{own: v["own"], target: ipam.NodeID(v.Get("node"))}
	if port, err := strconv.ParseUint(v.Get("port"), 10, 16); err == nil {
		a.port = uint16(port)
	}
	a.peer, _ = netip.ParseAddrPort(v.Get("peer"))
	return a
}

// ownAddresses returns what this node says in its greeting on raw.
func (p *Port) ownAddresses(raw net.Conn) addresses {
	a := addresses{own: p.cfg.Own(), peer: remoteAddr(raw)}
	for _, c := range a.own {
		if at, err := netip.ParseAddrPort(c); err == nil && a.port == 0 {
			a.port = at.Port()
		}
	}
	return a
}

// learn records what the greeting of an admitted peer has said.
func (p *Port) learn(c *conn, said addresses) {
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

// remoteAddr returns the other end of a TCP connection; zero for a relayed one.
func remoteAddr(raw net.Conn) netip.AddrPort {
	t, ok := raw.RemoteAddr().(*net.TCPAddr)
	if _, relayed := raw.(stream); !ok || relayed {
		return netip.AddrPort{}
	}
	return netip.AddrPortFrom(t.AddrPort().Addr().Unmap(), t.AddrPort().Port())
}
