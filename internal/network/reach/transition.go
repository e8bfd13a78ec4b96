package reach

import (
	"net/netip"
	"slices"
	"time"

	"stellar.io/stellar/routes"
)

const (
	// graceTime is how long plain text may go on after this node has applied encrypt=always. It
	// leaves half a second of the documented five for changing routes and rules.
	graceTime = 4500 * time.Millisecond
	// blockDelay is the time between moving a route into the tunnel and blocking plain packets to
	// its subnet. By then the kernel has the route, so the change loses nothing.
	blockDelay = 2 * time.Second
)

const (
	whyNoHandshake = "the tunnel does not answer yet"
	// whyPeerPending is read by peers, in the route list: this node accepts their plain packets.
	whyPeerPending = "the peer has not applied the change yet"
)

// plain reports whether packets on a path are unencrypted.
func plain(p routes.Path) bool { return p == routes.Direct || p == routes.Router }

// peerPath is this node's side of the path to one peer. The replicated state says which path is
// wanted, but the two ends apply it at different times, and one agent may be stopped:
//
//   - Plain to tunnel: the route moves after a handshake. Plain packets are accepted until the
//     peer confirms that its routes have moved.
//   - Tunnel to plain: plain packets are accepted at once. The route moves when the peer confirms
//     that it accepts them too, or when the tunnel is dead.
//
// Under encrypt=always both waits of the first change end with the grace period.
type peerPath struct {
	Subnets []netip.Prefix `json:"subnets"`
	Path    routes.Path    `json:"path"` // in use
	// BlockOut and BlockIn: plain packets to and from Subnets are dropped.
	BlockOut bool `json:"blockOut,omitempty"`
	BlockIn  bool `json:"blockIn,omitempty"`
	// Plain is the plain path that the peer may still use; zero: none.
	Plain plainPath `json:"plain,omitzero"`
	// MTU is what the tunnel or the relay was last found to carry; zero: that of the device.
	MTU int `json:"mtu,omitempty"`

	wanted    routes.Path
	since     time.Time // when wanted last changed between plain and not; zero: before this process
	moved     time.Time // when Path left the plain path; zero: before this process
	asking    bool      // the peer is being asked about that change
	confirmed bool      // the peer has applied that change
	offLink   bool      // Plain is Direct, but the peer is on no link of this host
}

// plainPath is a plain path as it was when it was last wanted.
type plainPath struct {
	Path routes.Path `json:"path"`
	From netip.Addr  `json:"from"` // this node's address
	To   netip.Addr  `json:"to"`   // the peer's
	// Keyless: one of the two had no tunnel key. A handshake then proves that the peer has
	// applied the change.
	Keyless bool `json:"keyless,omitempty"`
}

// conditions are what a step depends on besides the peer.
type conditions struct {
	now      time.Time
	link     netip.Addr // this node's address
	encrypt  bool
	graceEnd time.Time // of encrypt; zero: there was none
	alive    bool      // the peer has a recent handshake
}

// step brings p up to date with the wanted path.
func (p *peerPath) step(want routes.Peer, c conditions) {
	if p.wanted != "" && plain(p.wanted) != plain(want.Path) {
		p.since, p.asking, p.confirmed, p.offLink = c.now, false, false, false
	}
	p.wanted = want.Path
	if plain(want.Path) {
		p.Plain = plainPath{Path: want.Path, From: c.link, To: want.Address, Keyless: want.Bare && want.Path == routes.Direct}
		p.BlockOut, p.BlockIn = false, false
		if p.Path != routes.Tunnel || !c.alive || p.confirmed {
			p.Path = want.Path
		}
		return
	}
	closed := c.encrypt && !c.now.Before(c.graceEnd)
	hopeless := p.offLink && c.now.Sub(p.since) >= graceTime
	if p.Path == routes.Direct && want.Path == routes.Tunnel && !c.alive && !closed && !hopeless {
		return
	}
	if plain(p.Path) {
		p.moved = c.now
	}
	p.Path = want.Path
	settled := c.now.Sub(p.moved) >= blockDelay
	readdressed := p.Plain.Path == routes.Direct && (p.Plain.From != c.link || p.Plain.To != want.Address)
	if want.Path == routes.NoPath || settled && (p.confirmed || p.Plain.Keyless || p.offLink || readdressed) {
		p.Plain = plainPath{}
	}
	p.BlockOut = closed || settled || want.Path == routes.NoPath
	// Without encrypt=always, a peer that no tunnel can reach may be routed by hand.
	p.BlockIn = closed || p.Plain.Path == "" && (c.encrypt || want.Path != routes.NoPath)
}

// pending reports whether p waits for the peer's confirmation.
func (p *peerPath) pending() bool {
	if plain(p.wanted) {
		return p.Path != p.wanted && !p.confirmed
	}
	return p.wanted != "" && p.Plain.Path != "" && !p.confirmed && !p.offLink
}

// deadlines are the times at which a step may have another result without any event.
func (p *peerPath) deadlines() []time.Time {
	if plain(p.wanted) {
		return nil
	}
	return []time.Time{p.moved.Add(blockDelay), p.since.Add(graceTime)}
}

// apply replaces the wanted path of peer by the one in use.
func (p *peerPath) apply(peer *routes.Peer) {
	switch {
	case plain(peer.Path) == plain(p.Path):
	case plain(p.Path):
		peer.Path, peer.Why = p.Path, whyNoHandshake
	default:
		peer.Path, peer.Why = p.Path, whyPeerPending
	}
}

// sameStored reports whether p and o agree in the fields that are stored.
func (p peerPath) sameStored(o peerPath) bool {
	return p.Path == o.Path && p.BlockOut == o.BlockOut && p.BlockIn == o.BlockIn && p.Plain == o.Plain && slices.Equal(p.Subnets, o.Subnets)
}
