//go:build !race

package feeder

import (
	"runtime"
	"strings"
	"testing"
)

// TestEndlessAnswerCostsLittleMemory is not parallel, because it counts the allocations of the whole process.
// A build with the race detector puts netlink's receive buffer on the heap, which alone exceeds the limit.
func TestEndlessAnswerCostsLittleMemory(t *testing.T) {
	const probes = 50
	p := newProber(nil)
	defer p.wait()
	for _, first := range []string{statusOK, statusOK + "\r\n"} {
		at := serveRaw(t, send(first, strings.Repeat("a: b\r\n", 512), 0))
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for range probes {
			p.probeOnce(t.Context(), at, "/")
		}
		runtime.ReadMemStats(&after)
		if each := (after.TotalAlloc - before.TotalAlloc) / probes; each > maxProbeAnswer/2 {
			t.Errorf("after %q, a probe and its server allocate %d bytes", first, each)
		}
	}
}
