//go:build release

package events

import (
	"slices"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/bench"
)

func BenchmarkLook(b *testing.B) {
	for _, v := range testx.Versions() {
		ctrd := testx.StartContainerd(b, testx.Options{Version: v, Images: []testx.Image{testx.MustBusybox(b)}})
		key := Key{"default", "runs"}
		must(b, ctrd.Run(testx.Run{ID: key.ID}))
		c, r := watch(b, Config{Address: ctrd.Address})
		r.waitSynced(b, 1)
		var times []time.Duration
		for range 200 {
			start := time.Now()
			_, err := c.Look(b.Context(), key)
			must(b, err)
			times = append(times, time.Since(start))
		}
		slices.Sort(times)
		bench.Time(b, "Look at containerd "+string(v)+", median", times[len(times)/2])
	}
}
