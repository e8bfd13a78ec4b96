package tunnel

import (
	"net/netip"
	"time"
)

// initiationSize is the size in bytes of WireGuard's handshake initiation. The device counts these bytes as received
// even if the handshake never completes.
const initiationSize = 148

// A value of type `has` describes one peer as the WireGuard device currently sees it.
type has struct {
	Contact
	subnets   []netip.Prefix
	keepalive time.Duration
	// stamp is the wall-clock time of the last handshake, as the device reports it.
	stamp time.Time
	// inherited is nonzero only if the peer's latest handshake happened before this process first read the device. It
	// holds the time of that first reading. Handshake is then only an estimate, because the wall clock may have stepped
	// between the handshake and the reading.
	inherited time.Time
}

// reading is a snapshot of the device's peers. It is zero until the device is first read.
type reading struct {
	at    time.Time
	peers map[Key]has
}

// observe computes when a peer was last heard from and last completed a handshake, by comparing h with the previous
// reading. The wall clock may have stepped, so the time of a new handshake is clamped to the interval between the two
// readings.
func (last reading) observe(k Key, h has, now time.Time) has {
	prev := last.peers[k]
	first := last.at.IsZero()
	h.Heard = prev.Heard
	if !first && h.Received > 0 && h.Received != prev.Received {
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
		// Data has arrived, so the session is still valid although its estimated age said otherwise.
		h.Handshake, h.inherited = now, prev.inherited
	default:
		h.Handshake, h.inherited = rebase(prev.Handshake, now), prev.inherited
	}
	return h
}

// rebase corrects the wall-clock part of t if the clock has stepped since t was taken.
func rebase(t, now time.Time) time.Time {
	if moved := now.Add(-now.Sub(t)); moved.Round(0).Sub(t.Round(0)).Abs() > time.Second {
		return moved
	}
	return t
}

// expired reports whether the peer certainly has no session. If a session predates this process, its age is unknown. It
// is then assumed to have begun when this process first read the WireGuard device's state.
func (h has) expired(now time.Time) bool {
	return !h.Alive(now) && now.Sub(h.inherited) >= fresh
}

// silence returns a lower bound for the time since the peer last sent a packet.
func (h has) silence(now time.Time) time.Duration {
	return min(now.Sub(h.Heard), now.Sub(h.inherited))
}
