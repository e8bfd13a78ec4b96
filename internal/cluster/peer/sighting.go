package peer

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"time"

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
	// CopyProven is true if the report carries a valid proof from the older copy itself.
	CopyProven bool
	// Earliest and Latest are the beginning and the end of the handshake. The agent has run at some moment between them.
	Earliest, Latest time.Time
}

// OwnSighting describes this node as its greetings do.
func (p *Port) OwnSighting() Sighting {
	id, _ := p.cfg.TLS.Identity()
	own, now := Peer{Identity: id, Generation: p.cfg.Generation(), Start: p.cfg.Start}, time.Now()
	return Sighting{Peer: own, Addresses: parseIPPorts(p.cfg.Own()), Earliest: now, Latest: now}
}

// sightingOf returns what an admitted connection shows of its peer. Its handshake has begun at the given time.
func (p *Port) sightingOf(c *conn, said addresses, began time.Time) Sighting {
	seenAt := remoteAddr(c.raw)
	if c.peer.Inbound {
		seenAt = netip.AddrPortFrom(seenAt.Addr(), said.port)
	}
	s := Sighting{Peer: c.peer, Addresses: parseIPPorts(slices.Concat(said.own, []string{seenAt.String()})), Earliest: began, Latest: time.Now()}
	if c.peer.Inbound && said.copyOf == p.cfg.Start.Value.String() {
		s.OlderCopy, s.CopyProven = parseIPPorts(said.copyAt), p.verifyCopy(said.copyProof)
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

// Revisit makes a new handshake with the agent of an earlier sighting. It fails if the agent has stopped, even if another
// start of the node answers.
//
// Unless later is zero, Revisit asks the agent for a proof that it runs beside that start, which ReportCopy can deliver.
// The proof is empty if the agent gives none.
func (p *Port) Revisit(ctx context.Context, s Sighting, later Start) (proof string, err error) {
	c, err := p.greetStart(ctx, s, target{laterCopy: later})
	if err != nil {
		return "", err
	}
	return c.copyProof, nil
}

// ReportCopy tells the agent of one sighting that the agent of another has the same identity and has run longer. No
// other start of the node takes notice of the report. The proof may be empty.
func (p *Port) ReportCopy(ctx context.Context, to, older Sighting, proof string) error {
	_, err := p.greetStart(ctx, to, target{olderCopy: older.Addresses, copyProof: proof})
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
// behind its NAT, and then the agent's addresses. The connection that it returns is closed.
func (p *Port) greetStart(ctx context.Context, s Sighting, t target) (*conn, error) {
	t.proto, t.node, t.start = API, s.Node, s.Start.Value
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
		return nil, err
	}
	_ = made.Close() // The greetings are complete.
	return made.(*conn), nil
}
