package raftstore

import (
	"net/netip"
	"testing"
	"time"

	"stellar.io/stellar/ipam"
)

// TestFollowerPace: behind a NAT, the follower of a single voter gets fewer beats and keeps its
// leader between them. With more voters it can fail over, and gets one every second.
func TestFollowerPace(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		voters int
		hidden bool
		want   time.Duration
	}{"home": {1, true, slowBeat}, "public": {1, false, beatEvery}, "home of three voters": {3, true, beatEvery}} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				b := newBed(t, func(c *Config) { c.TickEvery = 10 * time.Second })
				b.form(tt.voters, tt.voters)
				n := b.followOf(3)
				for _, m := range b.nodes {
					b.commit(ipam.UpdateNode{Node: m.id, Version: ipam.VersionOf("new")})
				}
				check := func(hidden bool, want time.Duration) {
					t.Helper()
					facts := ipam.Facts{Node: n.id, Key: [32]byte{1}, Port: 9640, Link: netip.MustParseAddr("192.168.1.2"), Hidden: hidden}
					mustPropose(t, n.Store, ipam.Envelope{Commands: []ipam.Command{ipam.SetFacts{Facts: facts}}})
					time.Sleep(2 * slowBeat)
					var longest time.Duration
					for range 200 {
						time.Sleep(100 * time.Millisecond)
						st := n.Stats()
						longest = max(longest, st.Heard)
						if st.Leader == "" || st.Following == "" {
							t.Fatalf("between beats: %+v", st)
						}
					}
					if longest.Round(time.Second) != want {
						t.Errorf("the server is silent for up to %s, want %s", longest, want)
					}
				}
				check(tt.hidden, tt.want)
				check(false, beatEvery)
			})
		})
	}
}
