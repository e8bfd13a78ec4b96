package tunnel

import (
	"net/netip"
	"time"
)

// initiationSize is the size in bytes of WireGuard's handshake initiation. The device counts these bytes as received
// even if the handshake never completes.
const initiationSize = 148

// has holds the WireGuard device's current state for one peer.
type has struct {
	Contact
	subnets   []netip.Prefix
	keepalive time.Duration
	// stamp is the wall-clock time of the last handshake, as the device reports it.
	stamp time.Time
	// inherited is the time at which this process first read the device, or zero if a handshake has happened since. It
	// is also zero if there was never a handshake. While inherited is set, Handshake is only an estimate, because the
	// clock may have stepped before that first reading.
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

// expired reports whether the peer certainly has no session. A session from before this process started has an unknown
// age, so it is given a full lifetime from the first reading.
func (h has) expired(now time.Time) bool {
	return !h.Alive(now) && now.Sub(h.inherited) >= fresh
}

// silence returns a lower bound for the time since the peer last sent a packet.
func (h has) silence(now time.Time) time.Duration {
	return min(now.Sub(h.Heard), now.Sub(h.inherited))
}
