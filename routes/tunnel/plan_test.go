package tunnel

import (
	"net/netip"
	"slices"
	"testing"
	"time"
)

// TestPlan: only what differs is changed, and nothing of a peer that is there before all that
// is wanted is known.
func TestPlan(t *testing.T) {
	t.Parallel()
	now := time.Unix(1_000_000, 0)
	subnet := []netip.Prefix{netip.MustParsePrefix("172.16.4.0/22")}
	more := append([]netip.Prefix{netip.MustParsePrefix("172.16.8.0/22")}, subnet...)
	peer := Peer{Node: "b", Key: Key{1}, At: at("192.0.2.1", "192.0.2.2"), Subnets: subnet, Used: true}
	with := func(change func(*Peer)) []Peer {
		p := peer
		change(&p)
		return []Peer{p}
	}
	alive := has{Contact: Contact{Handshake: now.Add(-time.Minute)}, subnets: subnet, keepalive: keepalive}
	dual := alive
	dual.subnets = []netip.Prefix{subnet[0], netip.MustParsePrefix("fd00::ac10:400/118")}
	silent := has{subnets: subnet, keepalive: keepalive}
	dialled := func(ago time.Duration) attempt { return attempt{tries: 1, turn: 1, since: now.Add(-ago), at: peer.At} }
	for _, tt := range []struct {
		name     string
		want     []Peer
		have     map[Key]has
		tried    attempt
		complete bool
		check    func([]change) bool
	}{
		{"a new one", []Peer{peer}, nil, attempt{}, true, func(c []change) bool { return len(c) == 1 && c[0].at == peer.At[0] && !c[0].anew }},
		{"all is well", []Peer{peer}, map[Key]has{{1}: alive}, attempt{}, true, func(c []change) bool { return len(c) == 0 }},
		{"it has its time to answer", []Peer{peer}, map[Key]has{{1}: silent}, dialled(firstTimeout / 2), true, func(c []change) bool { return len(c) == 0 }},
		{"then its other address is tried", []Peer{peer}, map[Key]has{{1}: silent}, dialled(firstTimeout), true, func(c []change) bool { return len(c) == 1 && c[0].anew && c[0].at == peer.At[1] }},
		{"nobody needs it", with(func(p *Peer) { p.Used = false }), map[Key]has{{1}: {subnets: subnet}}, attempt{}, true, func(c []change) bool { return len(c) == 0 }},
		{"it calls", with(func(p *Peer) { p.At = nil }), map[Key]has{{1}: silent}, attempt{}, true, func(c []change) bool { return len(c) == 0 }},
		{"one more subnet", with(func(p *Peer) { p.Subnets = more }), map[Key]has{{1}: alive}, attempt{}, true, func(c []change) bool { return len(c) == 1 && !c[0].lessens && !c[0].anew }},
		{"one less", with(func(p *Peer) { p.Subnets = nil }), map[Key]has{{1}: alive}, attempt{}, true, func(c []change) bool { return len(c) == 1 && c[0].lessens }},
		{"IPv6 goes, and the IPv4 subnet is never taken away", []Peer{peer}, map[Key]has{{1}: dual}, attempt{}, true, func(c []change) bool {
			return len(c) == 2 && c[0].discard && slices.Equal(c[0].peer.Subnets, dual.subnets[1:]) && !c[1].lessens && !c[1].anew
		}},
		{"IPv6 stays until all is known", []Peer{peer}, map[Key]has{{1}: dual}, attempt{}, false, func(c []change) bool { return len(c) == 0 }},
		{"not all is known yet", with(func(p *Peer) { p.Subnets, p.Used = nil, false }), map[Key]has{{1}: alive, {2}: alive}, attempt{}, false, func(c []change) bool { return len(c) == 0 }},
		{"not wanted", nil, map[Key]has{{2}: alive}, attempt{}, true, func(c []change) bool { return len(c) == 1 && c[0].remove }},
	} {
		tried := map[Key]attempt{{1}: tt.tried}
		if got := plan(Key{}, tt.want, tt.have, tried, now, tt.complete); !tt.check(got) {
			t.Errorf("%s: %+v", tt.name, got)
		}
	}
}
