package peer

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"

	"stellar.io/stellar/internal/cluster/candidates"
)

// Two copies of a node have the same certificate, so an ordinary dial may reach either of them. This file reaches one
// particular copy, which its start value identifies.

var errOtherStart = errors.New("another start of the node answers")

// maxSightingAddresses bounds the addresses of a Sighting, so that they fit into a greeting.
const maxSightingAddresses = 3

// Sighting describes a running agent, as one handshake has shown it.
type Sighting struct {
	Peer
	// Addresses are the agent's own addresses, and the address at which it appeared to this node.
	Addresses []netip.AddrPort
	// OlderCopy is empty unless the agent reports that a copy of this node has run longer than this node. It then holds
	// that copy's addresses. See Port.ReportCopy.
	OlderCopy []netip.AddrPort
}

// OwnSighting describes this node as its greetings do.
func (p *Port) OwnSighting() Sighting {
	id, _ := p.cfg.TLS.Identity()
	return Sighting{Peer: Peer{Identity: id, Generation: p.cfg.Generation(), Start: p.cfg.Start}, Addresses: parseIPPorts(p.cfg.Own())}
}

// sightingOf returns what an admitted connection shows of its peer.
func (p *Port) sightingOf(c *conn, said addresses) Sighting {
	seenAt := remoteAddr(c.raw)
	if c.peer.Inbound {
		seenAt = netip.AddrPortFrom(seenAt.Addr(), said.port)
	}
	s := Sighting{Peer: c.peer, Addresses: parseIPPorts(slices.Concat(said.own, []string{seenAt.String()}))}
	if c.peer.Inbound && said.copyOf == p.cfg.Start.Value.String() {
		s.OlderCopy = parseIPPorts(said.copyAt)
	}
	return s
}

// parseIPPorts returns the first distinct addresses of the list, without DNS names and invalid entries.
func parseIPPorts(list []string) (parsed []netip.AddrPort) {
	for _, text := range list {
		at, err := netip.ParseAddrPort(text)
		usable := err == nil && at.Port() != 0 && at.Addr().Zone() == ""
		if usable && !slices.Contains(parsed, at) {
			parsed = append(parsed, at)
		}
	}
	return parsed[:min(len(parsed), maxSightingAddresses)]
}

// Revisit makes a new handshake with the agent of an earlier sighting, and returns the sighting with that agent's
// present uptime and generation. It fails if the agent has stopped, even if another start of the node answers.
func (p *Port) Revisit(ctx context.Context, s Sighting) (Sighting, error) {
	var err error
	s.Peer, err = p.greetStart(ctx, s, nil)
	return s, err
}

// ReportCopy tells the agent of one sighting that the agent of another has the same identity and has run longer. No
// other start of the node takes notice of the report.
func (p *Port) ReportCopy(ctx context.Context, to, older Sighting) error {
	_, err := p.greetStart(ctx, to, older.Addresses)
	return err
}

// Connected reports whether a connection with the agent of a sighting is still established.
func (p *Port) Connected(s Sighting) bool {
	return slices.ContainsFunc(p.registry.list(s.owns), (*conn).open)
}

// owns reports whether c leads to the agent of the sighting.
func (s Sighting) owns(c *conn) bool {
	return c.peer.Node == s.Node && c.peer.Start.Value == s.Start.Value
}

// greetStart exchanges greetings with the agent of a sighting. It tries a connection that the agent has offered from
// behind its NAT, and then the agent's addresses.
func (p *Port) greetStart(ctx context.Context, s Sighting, olderCopy []netip.AddrPort) (Peer, error) {
	t := target{proto: API, node: s.Node, start: s.Start.Value, olderCopy: olderCopy}
	var attempts []candidates.Attempt
	if offered := p.back.take(s.Node, s.owns); offered != nil {
		defer offered.kill()
		attempts = append(attempts, func(ctx context.Context, _ func()) (net.Conn, error) { return p.handshake(ctx, stream{offered}, t) })
	}
	for _, at := range s.Addresses {
		attempts = append(attempts, p.attempt(t, at.String(), nil, nil))
	}
	made, err := p.race(ctx, attempts)
	if err != nil {
		return s.Peer, err
	}
	_ = made.Close() // The greetings are complete.
	return made.(*conn).peer, nil
}
