package tunnel

import (
	"cmp"
	"crypto/sha256"
	"net/netip"
	"slices"
	"time"
)

const (
	// keepalive holds the way through a NAT or a firewall open, whose shortest usual
	// memory of UDP is 30 s.
	keepalive = 25 * time.Second
	// keepaliveBehind is that of a node behind a NAT, which may get another address or port at
	// any time: until the node sends something, the peer's packets are lost. Any other packet
	// replaces a keepalive. Alone they cost 20 MB a month and peer.
	keepaliveBehind = 10 * time.Second
)

// The intervals between two rounds.
const (
	fastInterval  = 100 * time.Millisecond // a handshake is expected
	slowInterval  = time.Second            // a peer has been silent for a while
	watchInterval = 3 * time.Second        // keepalives are expected
	// maxWatched is the number of peers above which watchInterval is too expensive.
	maxWatched = 64
)

// change is one peer that the device is to have in another way.
type change struct {
	key    Key
	node   string
	remove bool
	anew   bool           // what the device knows of the peer's connection is forgotten
	at     netip.AddrPort // zero: as it is
	source sourcePort     // of the dial to at
	peer   Peer
	// lessens: the peer loses an IPv4 subnet. The kernel takes all away then, and gives it the
	// others anew: a packet in between is lost.
	lessens bool
	// discard: the peer is discardKey, and is removed again at once.
	discard bool
}

// plan says what to change so that the device has the wanted peers. It is pure but for
// attempts, which it brings up to date. Before all that is wanted is known (complete), peers
// are added, and those that are there keep their subnets.
func plan(self Key, want []Peer, have map[Key]has, attempts map[Key]attempt, now time.Time, complete bool) (out []change) {
	wanted := make(map[Key]bool, len(want))
	for _, p := range want {
		wanted[p.Key] = true
		h, known := have[p.Key]
		if known && !complete {
			p.Subnets, p.Used = h.subnets, p.Used && h.keepalive > 0
		}
		lacksOutside := slices.ContainsFunc(p.Outside, func(s netip.Prefix) bool { return !slices.Contains(h.subnets, s) })
		if len(p.Outside) > 0 {
			p.Subnets = slices.Compact(sorted(slices.Concat(p.Subnets, p.Outside)))
		}
		a := attempts[p.Key]
		if !known {
			a = attempt{}
		}
		a.update(p, h, now)
		// No delay while incomplete: the next round would take the peer for unused.
		if complete && a.delayFirstDial(self, p, h, now) {
			p.Used = false // setting the keepalive would start a handshake
		}
		c := change{key: p.Key, node: p.Node, peer: p}
		switch {
		case !known:
			dialled := a
			if c.at = dialled.dial(p, h, now); p.Used {
				a = dialled
			}
			out = append(out, c)
		case a.due(self, p, h, now):
			c.anew, c.at = true, a.dial(p, h, now)
			c.source = a.sourcePort(p)
			out = append(out, c)
		case !complete && !lacksOutside:
		case !slices.Equal(sorted(p.Subnets), sorted(h.subnets)) || p.keepalive() != h.keepalive:
			c.lessens = slices.ContainsFunc(h.subnets, func(s netip.Prefix) bool { return s.Addr().Is4() && !slices.Contains(p.Subnets, s) })
			out = append(out, c)
		}
		attempts[p.Key] = a
	}
	for k, h := range have {
		if complete && !wanted[k] {
			out = append(out, change{key: k, node: h.Node, remove: true})
			delete(attempts, k)
		}
	}
	if unwanted := unwantedIPv6(want, have); complete && len(unwanted) > 0 {
		out = append(out, change{key: discardKey, discard: true, peer: Peer{Subnets: unwanted}})
	}
	slices.SortFunc(out, func(a, b change) int { return cmp.Or(cmp.Compare(a.node, b.node), slices.Compare(a.key[:], b.key[:])) })
	return out
}

// discardKey is a public key whose private key nobody has. A subnet belongs to one peer at a
// time, so giving it to this one takes it from its peer without touching that peer's other subnets.
var discardKey = Key(sha256.Sum256([]byte("stellar: discarded allowed IPs")))

// unwantedIPv6 returns the IPv6 subnets that the device has and no peer is to have.
func unwantedIPv6(want []Peer, have map[Key]has) (out []netip.Prefix) {
	wanted := map[netip.Prefix]bool{}
	for _, p := range want {
		for _, s := range p.Subnets {
			wanted[s] = true
		}
	}
	for _, p := range want {
		for _, s := range have[p.Key].subnets {
			if s.Addr().Is6() && !wanted[s] {
				out = append(out, s)
			}
		}
	}
	return out
}

// nextRound returns the time until the device has to be read again, at most idle.
func nextRound(want []Peer, have map[Key]has, attempts map[Key]attempt, now time.Time, idle time.Duration) time.Duration {
	next := idle
	for _, p := range want {
		h, a := have[p.Key], attempts[p.Key]
		switch {
		case !p.Used:
		case !a.suspect.IsZero():
			return fastInterval
		case h.Alive(now):
			next = min(next, max(h.Handshake.Add(fresh).Sub(now), fastInterval))
			if p.Redials && len(want) <= maxWatched {
				next = min(next, watchInterval)
			}
		case a.tries <= quickTries && now.Sub(a.since) < minRedialInterval, now.Sub(h.Heard) < slowInterval:
			return fastInterval
		default:
			next = min(next, slowInterval)
		}
	}
	return next
}

func (p Peer) keepalive() time.Duration {
	switch {
	case !p.Used:
		return 0
	case p.Behind:
		return keepaliveBehind
	}
	return keepalive
}

func sorted(ps []netip.Prefix) []netip.Prefix {
	return slices.SortedFunc(slices.Values(ps), netip.Prefix.Compare)
}
