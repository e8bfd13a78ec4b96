package tunnel

import (
	"net/netip"
	"slices"
	"time"
)

// How long a peer has to answer a handshake before it is dialled again. The kernel itself repeats
// a handshake every five seconds.
const (
	firstTimeout = 500 * time.Millisecond
	quickTimeout = time.Second // up to quickTries
	quickTries   = 4
	// cycleTimeout applies until each endpoint has had a turn.
	cycleTimeout = 2 * time.Second
	// natTimeout applies from then on behind a NAT, where the peer cannot dial back, and
	// lastTimeout elsewhere.
	natTimeout  = 3 * time.Second
	lastTimeout = 10 * time.Second
	// yieldDelay is added at one end of a pair. Two handshakes that cross cancel each other, and
	// would do so again if both ends waited equally long.
	yieldDelay = 400 * time.Millisecond
	// firstDialDelay puts that end's first dial between the other end's first two.
	firstDialDelay = firstTimeout / 2
)

const (
	// suspectTimeout is how long a suspected peer has to send anything and keep its session.
	suspectTimeout = 500 * time.Millisecond
	// minRedialInterval is the least time between a dial and the next suspicion.
	minRedialInterval = 5 * time.Second
	// maxSilence is how long a peer that Redials may send nothing. Its handshakes may be rejected
	// because its clock has stepped back, which only adding it again cures.
	maxSilence = keepaliveBehind + 3*time.Second
)

// attempt is the state of dialling one peer.
type attempt struct {
	tries   int       // dials since the peer last answered
	turn    int       // of the rotation through the endpoints
	since   time.Time // of the last dial, or the start of firstDialDelay
	delayed bool      // firstDialDelay has started
	suspect time.Time // since when the session is in doubt; zero: it is not

	at        []netip.AddrPort // Peer.At in the last round
	next      netip.AddrPort   // a new endpoint that has not been dialled yet
	preferred netip.AddrPort   // a new first endpoint
	working   netip.AddrPort   // where the peer was last heard from
	repeated  bool             // an incomplete handshake has been repeated at the same endpoint
}

// suspected returns a after an unanswered probe.
func (a attempt) suspected(now time.Time) attempt {
	if a.suspect.IsZero() && now.Sub(a.since) >= minRedialInterval {
		a.suspect = now
	}
	return a
}

// update takes note of an answer and of changed endpoints.
func (a *attempt) update(p Peer, h has, now time.Time) {
	answered := a.tries > 0 && h.Alive(now) || !a.suspect.IsZero() && h.Heard.After(a.suspect)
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
	if a.at = p.At; a.tries > 0 || len(p.At) == 0 {
		a.suspect = time.Time{}
	}
}

// yields breaks the tie where both ends of a pair can dial: the one with the higher key dials later.
func yields(self Key, p Peer) bool {
	return len(p.At) > 0 && !p.Behind && slices.Compare(self[:], p.Key[:]) > 0
}

// delayFirstDial reports whether a peer that has just become used is left to dial first. Both ends
// learn of that at once. Handshakes that cross can leave WireGuard with an unconfirmed keypair:
// at the next handshake it then discards the keypair in use, and the packets in flight with it.
func (a *attempt) delayFirstDial(self Key, p Peer, h has, now time.Time) bool {
	if !p.Used || h.keepalive > 0 || h.Alive(now) || !yields(self, p) {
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
	switch {
	case !p.Used:
		return false
	case !a.suspect.IsZero():
		return now.Sub(a.suspect) >= suspectTimeout
	case a.next.IsValid():
		return true
	case p.Redials && inbound && !h.stamp.IsZero() && h.silence(now) >= maxSilence:
		return true
	case !h.expired(now):
		return false
	case inbound && h.Received == 0 && (!h.Endpoint.IsValid() || a.tries >= quickTries):
		return false // the device has nothing to forget, and the peer will dial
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
	samePort   sourcePort = iota // that of the dial before
	devicePort                   // Config.Port
	newPort                      // a random one
)

// newPortTurn is the share of dials, one in so many, that leave from a new port. It is odd, so
// that the likeliest endpoint is among them.
const newPortTurn = 3

// sourcePort returns the port of the latest dial. A router may hold a wrong NAT entry for the flow,
// which each dial refreshes. So once each endpoint has had its turns, some dials use a new port. The
// others use the device's, which may be the only one that a firewall on the way lets out.
func (a *attempt) sourcePort(p Peer) sourcePort {
	switch {
	case len(p.At) == 0 || a.tries <= quickTries+2*len(p.At):
		return samePort
	case a.tries%newPortTurn == 0:
		return newPort
	}
	return devicePort
}

// dial counts a try and returns its endpoint; zero: there is none. The likeliest endpoint has
// every other turn.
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
