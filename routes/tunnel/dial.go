package tunnel

import (
	"net/netip"
	"slices"
	"time"
)

// These timeouts say how long to wait for a handshake response before dialling the peer again. They are independent of
// the kernel's own retries, which happen every five seconds.
const (
	firstTimeout = 500 * time.Millisecond
	quickTimeout = time.Second // applies to the first quickTries dials, except the very first
	quickTries   = 4
	// cycleTimeout is the wait between dials while the node cycles through the peer's endpoints. It applies after the
	// first quickTries dials, until every endpoint has been tried.
	cycleTimeout = 2 * time.Second
	// After every endpoint has been tried, a node behind a NAT uses natTimeout, because the peer cannot dial back.
	// Other nodes use lastTimeout.
	natTimeout  = 3 * time.Second
	lastTimeout = 10 * time.Second
	// yieldDelay is added to the timeout on one side of a tunnel. Simultaneous handshakes cancel each other, and would
	// collide again if both sides waited equally long.
	yieldDelay = 400 * time.Millisecond
	// firstDialDelay postpones the first dial on one side of a tunnel, so that it falls between the other side's first
	// two dials.
	firstDialDelay = firstTimeout / 2
)

const (
	// suspectTimeout is how long to wait for any packet from a peer that missed a probe, before dialling it again.
	suspectTimeout = 500 * time.Millisecond
	// minRedialInterval is the time that must pass after a dial before an unanswered probe can trigger another dial.
	minRedialInterval = 5 * time.Second
	// maxSilence is how long a peer may stay silent before it is removed from the device and added again. The limit
	// applies only to peers that reconnect by themselves (Peer.Redials). The reset helps if the peer's clock has
	// stepped back, because the local device would otherwise reject the peer's handshakes as too old.
	maxSilence = keepaliveBehind + 3*time.Second
)

// attempt is the state of dialling one peer.
type attempt struct {
	tries   int       // dials since the peer last answered
	turn    int       // the position in the rotation through the endpoints
	since   time.Time // the time of the last dial, or the start of firstDialDelay
	delayed bool      // firstDialDelay has started
	suspect time.Time // when the session was first suspected to be broken, or zero

	at        []netip.AddrPort // Peer.At in the last round
	next      netip.AddrPort   // a new endpoint that has not been dialled yet
	preferred netip.AddrPort   // the endpoint that has recently become the first in Peer.At
	working   netip.AddrPort   // where the peer was last heard from
	repeated  bool             // an incomplete handshake has been repeated at the same endpoint
}

// suspected returns the attempt's new state after an unanswered probe.
func (a attempt) suspected(now time.Time) attempt {
	if a.suspect.IsZero() && now.Sub(a.since) >= minRedialInterval {
		a.suspect = now
	}
	return a
}

// update resets the attempt if the peer has answered, and schedules a dial if the peer has a new endpoint.
func (a *attempt) update(p Peer, h has, now time.Time) {
	dialSucceeded := a.tries > 0 && h.Alive(now)
	heardSinceSuspected := !a.suspect.IsZero() && h.Heard.After(a.suspect)
	answered := dialSucceeded || heardSinceSuspected
	if answered || !p.Used {
		*a = attempt{since: a.since, at: a.at}
	}
	if p.Used && len(a.at) > 0 && len(p.At) > 0 {
		added := slices.IndexFunc(p.At, func(e netip.AddrPort) bool { return !slices.Contains(a.at, e) })
		switch {
		case p.At[0] != a.at[0] && p.At[0] != h.Endpoint:
			a.next, a.preferred, a.suspect = p.At[0], p.At[0], now
		case added >= 0 && a.tries > 0:
			a.next = p.At[added]
		}
	} else if a.tries > 0 && len(p.At) > 0 {
		a.next = p.At[0]
	}
	a.at = p.At
	if a.tries > 0 || len(p.At) == 0 {
		a.suspect = time.Time{}
	}
}

// yields reports whether this node lets the peer dial first. If both sides can dial, the side with the higher public key waits.
func yields(self Key, p Peer) bool {
	return len(p.At) > 0 && !p.Behind && slices.Compare(self[:], p.Key[:]) > 0
}

// delayFirstDial reports whether this node should still wait for the peer to dial a new tunnel. Both sides learn of the
// tunnel at the same time, and simultaneous handshakes can leave WireGuard with an unconfirmed keypair. The next
// handshake would then discard the active keypair and lose the packets in flight.
func (a *attempt) delayFirstDial(self Key, p Peer, h has, now time.Time) bool {
	dialingOrUp := h.keepalive > 0 || h.Alive(now)
	if !p.Used || dialingOrUp || !yields(self, p) {
		return false
	}
	if !a.delayed {
		a.delayed, a.since = true, now
	}
	return now.Sub(a.since) < firstDialDelay
}

// due reports whether the peer has to be dialled now.
func (a *attempt) due(self Key, p Peer, h has, now time.Time) bool {
	inbound := len(p.At) == 0
	peerRedials := inbound && p.Redials
	awaitsFirstPacket := inbound && h.Received == 0
	switch {
	case !p.Used:
		return false
	case !a.suspect.IsZero():
		return now.Sub(a.suspect) >= suspectTimeout
	case a.next.IsValid():
		return true
	case peerRedials && !h.stamp.IsZero() && h.silence(now) >= maxSilence:
		return true
	case !h.expired(now):
		return false
	case awaitsFirstPacket && (!h.Endpoint.IsValid() || a.tries >= quickTries):
		return false // The device has no stale session to reset, so wait for the peer to dial.
	}
	var delay time.Duration
	if inbound || yields(self, p) {
		delay = yieldDelay
	}
	timeout := a.timeout(p)
	if now.Sub(h.Heard) < min(timeout, quickTimeout)+delay {
		return false // a handshake may be under way
	}
	return a.tries == 0 || now.Sub(a.since) >= timeout+delay
}

func (a *attempt) timeout(p Peer) time.Duration {
	switch {
	case a.tries <= 1:
		return firstTimeout
	case a.tries <= quickTries:
		return quickTimeout
	case a.tries <= quickTries+2*len(p.At):
		return cycleTimeout
	case p.Behind:
		return natTimeout
	}
	return lastTimeout
}

// sourcePort says from which port a dial leaves the host.
type sourcePort uint8

const (
	samePort   sourcePort = iota // the same port as the previous dial
	devicePort                   // Config.Port
	newPort                      // a random port
)

// newPortTurn makes one dial in three use a new source port. Its value must be odd, because dials alternate between the
// most likely endpoint and the other endpoints. An even value would stay in step with that alternation, so the most
// likely endpoint might never be tried from a new port.
const newPortTurn = 3

// sourcePort chooses the source port for the dial that attempt.dial has just recorded.
//
// The port stays unchanged until every endpoint has been tried. If the peer still does not answer, a router may have a
// bad NAT entry, which each dial from the same port keeps alive. From then on, one dial in newPortTurn uses a random
// port to get a fresh entry. The rest use WireGuard's listening port, because a firewall may allow only that port.
func (a *attempt) sourcePort(p Peer) sourcePort {
	switch {
	case len(p.At) == 0 || a.tries <= quickTries+2*len(p.At):
		return samePort
	case a.tries%newPortTurn == 0:
		return newPort
	}
	return devicePort
}

// dial records a new try and returns the endpoint to dial, or zero if no endpoint is known. Tries alternate between the
// most likely endpoint and the others. If A is the most likely of three endpoints, the order is A, B, A, C.
func (a *attempt) dial(p Peer, h has, now time.Time) (at netip.AddrPort) {
	incomplete := h.Received > 0 && h.stamp.IsZero()
	if h.Received > 0 || len(p.At) == 0 {
		a.working = h.Endpoint
	}
	a.tries, a.since, a.suspect = a.tries+1, now, time.Time{}
	switch {
	case a.next.IsValid():
		at, a.next = a.next, netip.AddrPort{}
		if at == a.preferred {
			a.turn = 1
		}
		return at
	case incomplete && !a.repeated:
		a.repeated = true
		return h.Endpoint
	}
	var all []netip.AddrPort
	for _, e := range append([]netip.AddrPort{a.preferred, a.working}, p.At...) {
		if e.IsValid() && !slices.Contains(all, e) {
			all = append(all, e)
		}
	}
	turn := a.turn
	a.turn++
	switch {
	case len(all) == 0:
		return netip.AddrPort{}
	case len(all) == 1 || turn%2 == 0:
		return all[0]
	}
	return all[1+turn/2%(len(all)-1)]
}
