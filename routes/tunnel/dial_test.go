package tunnel

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"
)

// script runs rounds for one peer, whose state in the device the test sets.
type script struct {
	t        *testing.T
	now      time.Time
	step     time.Duration // of the wall clock
	self     Key
	peer     Peer
	device   has
	complete bool
	last     reading
	attempts map[Key]attempt
}

// newScript has a node behind a NAT with a session of a minute.
func newScript(t *testing.T) *script {
	t.Parallel()
	s := &script{t: t, now: time.Unix(1_000_000, 0), complete: true, attempts: map[Key]attempt{}}
	s.peer = Peer{Node: "b", Key: Key{1}, At: at("192.0.2.1", "192.0.2.2"), Subnets: subnet("172.16.4.0/22"), Used: true, Behind: true}
	s.device = has{subnets: s.peer.Subnets, keepalive: keepaliveBehind, Contact: Contact{Endpoint: s.peer.At[0]}}
	s.handshake()
	s.expect(0, "")
	s.handshake()
	s.expect(time.Minute, "")
	return s
}

// handshake completes one. The test's times are monotonic, so a step shows in the stamps alone.
func (s *script) handshake() {
	s.now = s.now.Add(time.Millisecond)
	s.device.stamp = s.now.Add(s.step)
	s.device.Received += 92
}

func (s *script) restartAgent() { s.last, s.attempts = reading{}, map[Key]attempt{} }

func (s *script) rehandshake() { s.attempts[s.peer.Key] = s.attempts[s.peer.Key].suspected(s.now) }

func (s *script) alive() bool { return s.last.peers[s.peer.Key].Alive(s.now) }

// run runs the rounds of d at the intervals that the device would, and returns the dials: the
// time since the call, and the last byte of the endpoint.
func (s *script) run(d time.Duration) (dials []string) {
	began := s.now
	for end := s.now.Add(d); ; {
		s.last = reading{s.now, map[Key]has{s.peer.Key: s.last.observe(s.peer.Key, s.device, s.now)}}
		want := []Peer{s.peer}
		changes := plan(s.self, want, s.last.peers, s.attempts, s.now, s.complete)
		interval := nextRound(want, s.last.peers, s.attempts, s.now, idleInterval)
		for _, c := range changes {
			interval = fastInterval
			if c.anew {
				dials = append(dials, fmt.Sprintf("%s:%d", s.now.Sub(began).Round(fastInterval), c.at.Addr().As4()[3]))
				s.device = has{Contact: Contact{Endpoint: c.at}}
			}
			s.device.subnets, s.device.keepalive = c.peer.Subnets, c.peer.keepalive()
		}
		if !s.now.Before(end) {
			return dials
		}
		s.now = s.now.Add(min(interval, end.Sub(s.now)))
	}
}

func (s *script) expect(d time.Duration, want string) {
	s.t.Helper()
	if got := fmt.Sprint(s.run(d)); got != "["+want+"]" {
		s.t.Fatalf("dials within %s: %s, want [%s]", d, got, want)
	}
}

func TestRehandshake(t *testing.T) {
	s := newScript(t)
	s.rehandshake()
	s.expect(3*time.Second, "500ms:1 1s:2 2s:1 3s:2")
	s.run(time.Hour)
	if dials := s.run(12 * time.Second); len(dials) < 3 {
		t.Errorf("after an hour: %v", dials)
	}
	s.handshake()
	s.expect(time.Second, "")
	s.rehandshake() // too soon
	s.expect(time.Minute, "")
}

func TestRehandshakeWithoutLeader(t *testing.T) {
	s := newScript(t)
	subnets := s.peer.Subnets
	s.complete, s.peer.Subnets = false, nil
	s.rehandshake()
	s.expect(suspectTimeout, "500ms:1")
	if !slices.Equal(s.device.subnets, subnets) {
		t.Errorf("the peer has the subnets %v", s.device.subnets)
	}
}

func TestTrafficCancelsRehandshake(t *testing.T) {
	s := newScript(t)
	s.rehandshake()
	s.expect(fastInterval, "")
	s.device.Received += 128
	s.expect(time.Minute, "")
}

func TestNewEndpoint(t *testing.T) {
	s := newScript(t)
	s.peer.At = at("192.0.2.1", "192.0.2.2", "192.0.2.3")
	s.expect(10*time.Second, "") // the session works
	s.peer.At = at("192.0.2.5", "192.0.2.1")
	s.expect(2*time.Second, "500ms:5 1s:1 2s:5")
	s.run(time.Minute)
	s.peer.At = at("192.0.2.5", "192.0.2.1", "192.0.2.6")
	s.expect(0, "0s:6")
	s.peer.At = at("192.0.2.7")
	s.expect(0, "0s:7")
}

// TestPeerBecomesUsed is a join: the peer was added while its path was still direct.
func TestPeerBecomesUsed(t *testing.T) {
	s := newScript(t)
	s.peer.Used, s.device = false, has{Contact: Contact{Endpoint: s.peer.At[0]}}
	s.expect(time.Second, "")
	s.peer.Used = true
	s.expect(firstTimeout, "0s:1 500ms:2")
}

// TestFirstHandshakeOfHiddenPeer: the route to a peer that has joined waits for this.
func TestFirstHandshakeOfHiddenPeer(t *testing.T) {
	t.Parallel()
	now, attempts, want := time.Now(), map[Key]attempt{}, []Peer{{Key: Key{1}, Used: true}}
	plan(Key{}, want, nil, attempts, now, true)
	if got := nextRound(want, map[Key]has{{1}: {}}, attempts, now.Add(time.Second), idleInterval); got != fastInterval {
		t.Errorf("the next round is in %s", got)
	}
}

func TestCrossedHandshakes(t *testing.T) {
	for self, want := range map[Key]string{{0}: "500ms:1", {2}: "900ms:1"} {
		t.Run(want, func(t *testing.T) {
			s := newScript(t)
			s.peer.Behind = false
			s.rehandshake()
			s.expect(suspectTimeout, "500ms:1")
			s.device.Received, s.self = initiationSize, self
			s.expect(time.Second, want)
		})
	}
}

// TestOneEndDialsFirst: both ends of a pair learn at once that it uses the tunnel. Setting a
// keepalive starts a handshake.
func TestOneEndDialsFirst(t *testing.T) {
	t.Parallel()
	now, low, high := time.Now(), Key{1}, Key{2}
	unused := map[Key]has{low: {}, high: {}}
	stale := has{Contact: Contact{Handshake: now.Add(-time.Hour)}, inherited: now}
	for _, tt := range []struct {
		name                 string
		have                 map[Key]has
		behindNAT, noLeader  bool
		wantHigherKeyDialing bool
	}{
		{name: "new peer"},
		{name: "unused peer", have: unused},
		{name: "stale session of an earlier agent", have: map[Key]has{low: stale, high: stale}},
		{name: "behind a NAT", have: unused, behindNAT: true, wantHigherKeyDialing: true},
		{name: "reboot without a leader", noLeader: true, wantHigherKeyDialing: true},
	} {
		dials := func(self, peer Key) bool {
			want := []Peer{{Key: peer, At: at("192.0.2.1"), Used: true, Behind: tt.behindNAT}}
			changes := plan(self, want, tt.have, map[Key]attempt{}, now, !tt.noLeader)
			return slices.ContainsFunc(changes, func(c change) bool { return c.peer.keepalive() > 0 })
		}
		if lower, higher := dials(low, high), dials(high, low); !lower || higher != tt.wantHigherKeyDialing {
			t.Errorf("%s: the lower key dials: %t, the higher key: %t", tt.name, lower, higher)
		}
	}
}

// newYieldingScript has the node with the higher key, just as its peer becomes used.
func newYieldingScript(t *testing.T) *script {
	s := newScript(t)
	s.self, s.peer.Behind, s.peer.Used, s.device = Key{2}, false, false, has{}
	s.expect(time.Minute, "")
	s.peer.Used = true
	return s
}

func TestYieldingEndDialsSilentPeer(t *testing.T) {
	newYieldingScript(t).expect(2*time.Second, "300ms:1 1.2s:2")
}

func TestYieldingEndKeepsPeersSession(t *testing.T) {
	s := newYieldingScript(t)
	s.expect(fastInterval, "")
	s.handshake()
	s.expect(time.Minute, "")
	if s.device.keepalive != keepalive {
		t.Errorf("the keepalive is %s, want %s", s.device.keepalive, keepalive)
	}
}

// TestSilentHiddenPeer: adding a peer again makes the device accept handshakes from a clock that
// has stepped back. A peer that would not notice keeps its session.
func TestSilentHiddenPeer(t *testing.T) {
	for redials, want := range map[bool]string{true: "15s:1", false: ""} {
		t.Run(fmt.Sprint(redials), func(t *testing.T) {
			s := newScript(t)
			s.peer.At, s.peer.Redials = nil, redials
			s.device.Received += 32
			s.rehandshake()
			s.expect(15*time.Second, want)
			if dials := s.run(time.Hour); len(dials) > quickTries {
				t.Errorf("a peer that is switched off is dialled on and on: %v", dials)
			}
		})
	}
}

func eachStep(t *testing.T, test func(*script, time.Duration)) {
	for _, step := range []time.Duration{time.Hour, -time.Hour} {
		t.Run(step.String(), func(t *testing.T) { test(newScript(t), step) })
	}
}

func TestClockStepsAfterHandshake(t *testing.T) {
	eachStep(t, func(s *script, step time.Duration) {
		s.step = -step
		s.handshake()
		s.expect(fresh-time.Second, "")
		if !s.alive() {
			s.t.Error("a healthy peer counts as dead")
		}
		if dials := s.run(2 * time.Second); len(dials) == 0 || s.alive() {
			s.t.Error("a dead peer counts as alive")
		}
	})
}

func TestClockStepsWhileAgentIsStopped(t *testing.T) {
	t.Run("healthy", func(t *testing.T) {
		eachStep(t, func(s *script, step time.Duration) {
			s.device.stamp = s.device.stamp.Add(-step)
			s.restartAgent()
			s.expect(8*time.Second, "")
			s.device.Received += 80
			s.expect(2*time.Minute, "")
			if !s.alive() {
				s.t.Error("a healthy peer counts as dead")
			}
		})
	})
	t.Run("dead", func(t *testing.T) {
		eachStep(t, func(s *script, step time.Duration) {
			s.device.stamp = s.device.stamp.Add(-step)
			s.restartAgent()
			s.expect(time.Second, "")
			s.device.Received += initiationSize // packets pass one way only
			s.expect(time.Second, "")
			if s.alive() {
				s.t.Error("a dead peer counts as alive")
			}
			s.rehandshake()
			s.expect(suspectTimeout, "500ms:1")
		})
	})
}

// TestApplyNamesNoKeyTwice: wgctrl would drop the endpoint and keepalive of the second entry.
func TestApplyNamesNoKeyTwice(t *testing.T) {
	t.Parallel()
	var changes []change
	for _, p := range crowd(50, 6) {
		changes = append(changes, change{key: p.Key, peer: p, at: p.At[0], anew: p.Key[0] > 5})
	}
	endpoints := map[wgtypes.Key]netip.AddrPort{}
	err := apply(changes, func(peers ...wgtypes.PeerConfig) error {
		seen := map[wgtypes.Key]bool{}
		for _, p := range peers {
			if seen[p.PublicKey] {
				t.Fatalf("one call names %s twice", p.PublicKey)
			}
			seen[p.PublicKey] = true
			delete(endpoints, p.PublicKey)
			if !p.Remove {
				endpoints[p.PublicKey] = p.Endpoint.AddrPort()
			}
		}
		return nil
	})
	if err != nil || len(endpoints) != len(changes) {
		t.Errorf("%d of %d peers have an endpoint: %v", len(endpoints), len(changes), err)
	}
}

// crowd returns peers that never answer.
func crowd(peers, subnetsEach int) (out []Peer) {
	for i := range peers {
		p := Peer{Node: fmt.Sprint("n", i), Key: Key{byte(i), 0, 1}, At: at("192.0.2.99"), Used: true}
		for j := range subnetsEach {
			p.Subnets = append(p.Subnets, netip.PrefixFrom(netip.AddrFrom4([4]byte{10, byte(i), byte(j >> 4), byte(j << 4)}), 28))
		}
		out = append(out, p)
	}
	return out
}
