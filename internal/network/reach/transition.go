package reach

import (
	"net/netip"
	"slices"
	"time"

	"stellar.io/stellar/routes"
)

const (
	// graceTime is how long unencrypted traffic may continue after the policy has forbidden it. The documented limit
	// is five seconds, which leaves half a second to update routes and rules.
	graceTime = 4500 * time.Millisecond
	// blockDelay is the time between moving a route into the tunnel and blocking plain packets to its subnet. The delay lets
	// the new route reach the kernel first, so that no packets are lost.
	blockDelay = 2 * time.Second
)

const (
	whyNoHandshake = "the tunnel does not answer yet"
	// whyPeerPending is the reason shown for a route that is waiting to leave the tunnel. In this state, this node
	// already accepts unencrypted packets. Do not change the text: peers look for it in this node's route list to learn
	// that they may stop encrypting.
	whyPeerPending = "the peer has not applied the change yet"
)

// peerPath is this node's side of the path to one peer. The replicated state says which path is
// wanted, but the two ends apply it at different times, and one agent may be stopped:
//
//   - Plain to tunnel: the route moves after a handshake. Plain packets are accepted until the
//     peer confirms that its routes have moved.
//   - Tunnel to plain: plain packets are accepted at once. The route moves when the peer confirms
//     that it accepts them too, or when the tunnel is dead.
//
// Under encrypt=always, and for a distrusted peer, the switch to the tunnel is forced when the grace period ends, even
// without a handshake or confirmation.
type peerPath struct {
	Subnets []netip.Prefix `json:"subnets"`
	Path    routes.Path    `json:"path"` // the path currently in use
	// BlockOut and BlockIn are true if unencrypted packets to and from Subnets, respectively, are dropped.
	BlockOut bool `json:"blockOut,omitempty"`
	BlockIn  bool `json:"blockIn,omitempty"`
	// Distrusted is routes.Peer.Distrusted. The grace period of such a peer starts at since.
	Distrusted bool `json:"distrusted,omitempty"`
	// Plain is the unencrypted path that the peer may still be using, if any.
	Plain plainPath `json:"plain,omitzero"`
	// MTU is the last measured MTU of the tunnel or relay path. Zero selects the device's MTU.
	MTU int `json:"mtu,omitempty"`

	wanted    routes.Path
	since     time.Time // when wanted last switched between plain and encrypted; zero after a restart
	moved     time.Time // when Path stopped being a plain path; zero after a restart
	asking    bool      // The peer is being polled for its confirmation.
	confirmed bool      // The peer has confirmed the latest switch.
	offLink   bool      // The old path was direct, but the peer has left this host's links.
}

// plainPath records the most recent unencrypted path to a peer.
type plainPath struct {
	Path routes.Path `json:"path"`
	From netip.Addr  `json:"from"` // this node's address
	To   netip.Addr  `json:"to"`   // the peer's address
	// Keyless is true if this path was used while one of the two nodes had no WireGuard key. A later change to the
	// tunnel then needs no confirmation from the peer. A handshake is proof enough, because it can succeed only after
	// the peer has applied the cluster state with the new key.
	Keyless bool `json:"keyless,omitempty"`
}

// conditions holds the local inputs to peerPath.step.
type conditions struct {
	now      time.Time
	link     netip.Addr // this node's address
	encrypt  bool
	graceEnd time.Time // when the grace period of encrypt=always ends; zero if there is none
	alive    bool      // the peer has a recent handshake
}

// step brings p up to date with the wanted path.
func (p *peerPath) step(want routes.Peer, c conditions) {
	if p.wanted != "" && p.wanted.Plain() != want.Path.Plain() {
		p.since, p.asking, p.confirmed, p.offLink = c.now, false, false, false
	}
	p.wanted, p.Distrusted = want.Path, want.Distrusted
	if want.Path.Plain() {
		p.Plain = plainPath{Path: want.Path, From: c.link, To: want.Address, Keyless: want.Bare && want.Path == routes.Direct}
		p.BlockOut, p.BlockIn = false, false
		if p.Path != routes.Tunnel || !c.alive || p.confirmed {
			p.Path = want.Path
		}
		return
	}
	readdressed := p.Plain.Path == routes.Direct && (p.Plain.From != c.link || p.Plain.To != want.Address)
	movedToPublicAddress := p.Distrusted && readdressed
	encryptionEnforced := c.encrypt && !c.now.Before(c.graceEnd)
	closed := encryptionEnforced || p.distrustEnforced(c.now) || movedToPublicAddress
	hopeless := p.offLink && c.now.Sub(p.since) >= graceTime
	awaitsHandshake := p.Path == routes.Direct && want.Path == routes.Tunnel && !c.alive
	if awaitsHandshake && !closed && !hopeless {
		return
	}
	if p.Path.Plain() {
		p.moved = c.now
	}
	p.Path = want.Path
	settled := c.now.Sub(p.moved) >= blockDelay
	peerLeftPlainPath := p.confirmed || p.Plain.Keyless || p.offLink || readdressed
	if want.Path == routes.NoPath || settled && peerLeftPlainPath {
		p.Plain = plainPath{}
	}
	p.BlockOut = closed || settled || want.Path == routes.NoPath
	// If Stellar has no path to a peer, the operator may have added routes manually. Packets on those routes arrive
	// unencrypted, so accept them unless the policy forbids it.
	mayBeRoutedManually := !c.encrypt && !p.Distrusted && want.Path == routes.NoPath
	p.BlockIn = closed || p.Plain.Path == "" && !mayBeRoutedManually
}

// distrustEnforced reports whether the peer is distrusted, and its grace period has ended.
func (p *peerPath) distrustEnforced(now time.Time) bool {
	return p.Distrusted && now.Sub(p.since) >= graceTime
}

// pending reports whether p waits for the peer's confirmation.
func (p *peerPath) pending() bool {
	if p.wanted.Plain() {
		return p.Path != p.wanted && !p.confirmed
	}
	leavingPlainPath := p.wanted != "" && p.Plain.Path != ""
	return leavingPlainPath && !p.confirmed && !p.offLink
}

// deadlines returns the times at which p's timers expire. The caller must run peerPath.step again at each of these
// times.
func (p *peerPath) deadlines() []time.Time {
	if p.wanted.Plain() {
		return nil
	}
	return []time.Time{p.moved.Add(blockDelay), p.since.Add(graceTime)}
}

// apply replaces the wanted path in peer.Path with the path that is actually in use. The two differ while a move into
// or out of the tunnel is pending. In that case, apply also sets peer.Why to the reason for the delay.
func (p *peerPath) apply(peer *routes.Peer) {
	switch {
	case peer.Path.Plain() == p.Path.Plain():
	case p.Path.Plain():
		peer.Path, peer.Why = p.Path, whyNoHandshake
	default:
		peer.Path, peer.Why = p.Path, whyPeerPending
	}
}

// sameStored reports whether p and o have the same saved fields, ignoring the MTU.
func (p peerPath) sameStored(o peerPath) bool {
	samePaths := p.Path == o.Path && p.Plain == o.Plain
	sameBlocking := p.BlockOut == o.BlockOut && p.BlockIn == o.BlockIn && p.Distrusted == o.Distrusted
	return samePaths && sameBlocking && slices.Equal(p.Subnets, o.Subnets)
}
