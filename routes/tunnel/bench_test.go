//go:build release

package tunnel

import (
	"slices"
	"testing"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"stellar.io/stellar/internal/testx/bench"
)

// BenchmarkSecondAddress: the second address is tried before the kernel would repeat
// its handshake to the first.
func BenchmarkSecondAddress(b *testing.B) {
	_, _, took := connect(b)
	bench.Time(b, "first reply by a peer's second address", took)
}

// BenchmarkTargetManyPeers: a thousand nodes are set up hardly slower than by one bare call,
// which is what `wg addconf` makes.
func BenchmarkTargetManyPeers(b *testing.B) {
	d, peers := openCrowded(b)
	var rounds, bare []time.Duration
	for range 5 {
		rounds = append(rounds, setPeers(b, d, len(peers), func() error { _, _, err := d.round(map[Key]attempt{}); return err }))
		bare = append(bare, setPeers(b, d, len(peers), func() error {
			var all []wgtypes.PeerConfig
			for _, p := range peers {
				all = append(all, change{key: p.Key, at: p.At[0], peer: p}.config())
			}
			return d.configure(all...)
		}))
	}
	slices.Sort(rounds)
	slices.Sort(bare)
	bench.Check(b, "time for 1,023 peers / one bare call", float64(rounds[2])/float64(bare[2]), "×", bench.Limit{Floor: 2, Goal: 1.5, Less: true})
}
