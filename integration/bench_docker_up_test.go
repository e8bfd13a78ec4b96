//go:build release

package integration

import (
	"fmt"
	"testing"
	"time"
)

const upServices = 10

// dockerUp measures `up -d` of a project with ten services: `stellar compose up`, and a plain `docker compose up` in a
// connected network and on a machine without Stellar.
func dockerUp(b *testing.B, t *table, with, without *node) {
	file := composeServer + "services:\n"
	for i := range upServices {
		file += fmt.Sprintf("  service%d: {<<: *server}\n", i)
	}
	managed, connected, plain := with.project("bench", file), with.project("linked", file), without.project("bench", file)
	connected.plain("up", "-d")
	with.stellarDocker("connect", "linked_default")
	connected.plain("down")

	timed := func(compose func(...string) composeResult, check func()) func() float64 {
		return func() float64 {
			start := time.Now()
			compose("up", "-d")
			took := time.Since(start)
			check()
			compose("down")
			return ms(took)
		}
	}
	// A plain `up` also succeeds if the network is no longer connected.
	awaitLeases := func() {
		for i := range upServices {
			with.awaitLease(fmt.Sprintf("linked-service%d-1", i))
		}
	}
	noCheck := func() {}
	out := alternate("up of ten services", scaled(5), timed(managed.compose, noCheck), timed(connected.plain, awaitLeases), timed(plain.plain, noCheck))
	t.spread("stellar compose up, ten services", "ms", out[0])
	t.spread("docker compose up in a connected network, ten services", "ms", out[1])
	t.spread("docker compose up without Stellar, ten services", "ms", out[2])
	t.ratio("compose up, Stellar / plain Docker", out[0], out[2])
	t.ratio("compose up, a connected network / plain Docker", out[1], out[2])
}
