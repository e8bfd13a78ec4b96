package tunnel

import (
	"net/netip"
	"time"
)

// initiationSize is the size of a handshake's first message, which counts as received even if
// no session follows.
const initiationSize = 148

// has is what the device has of a peer.
type has struct {
	Contact
	subnets   []netip.Prefix
	keepalive time.Duration
	// stamp is the last handshake as the device reports it: the wall time of that moment.
	stamp time.Time
	// inherited is the time of the first reading, while stamp is older than that. The clock may
	// have stepped in between, so Handshake is a guess.
	inherited time.Time
}

// reading is the device's peers at one time. The zero value precedes the first reading.
type reading struct {
	at    time.Time
	peers map[Key]has
}

// observe sets the times of h, which was read at now, by comparing it with the reading before.
// It trusts the wall clock only as far as the two readings agree with it.
func (last reading) observe(k Key, h has, now time.Time) has {
	prev := last.peers[k]
	first := last.at.IsZero()
	if h.Heard = prev.Heard; !first && h.Received > 0 && h.Received != prev.Received {
		h.Heard = now
	}
	age := now.Round(0).Sub(h.stamp)
	switch {
	case h.stamp.IsZero():
	case first:
		if age < 0 {
			age = fresh
		}
		h.Handshake, h.inherited = now.Add(-age), now
	case !h.stamp.Equal(prev.stamp):
		h.Handshake = now.Add(-min(max(age, 0), now.Sub(last.at)))
	case !prev.inherited.IsZero() && !prev.Alive(last.at) && (h.Received-prev.Received)%initiationSize != 0:
		// Data has arrived, so the session is valid and the guess was wrong.
		h.Handshake, h.inherited = now, prev.inherited
	default:
		h.Handshake, h.inherited = rebase(prev.Handshake, now), prev.inherited
	}
	return h
}

// rebase returns t with the wall time that the present clock gives it.
func rebase(t, now time.Time) time.Time {
	if moved := now.Add(-now.Sub(t)); moved.Round(0).Sub(t.Round(0)).Abs() > time.Second {
		return moved
	}
	return t
}

// expired reports whether the peer certainly has no session. An inherited one may last for fresh.
func (h has) expired(now time.Time) bool {
	return !h.Alive(now) && now.Sub(h.inherited) >= fresh
}

// silence returns for how long nothing has arrived, at least.
func (h has) silence(now time.Time) time.Duration {
	return min(now.Sub(h.Heard), now.Sub(h.inherited))
}
