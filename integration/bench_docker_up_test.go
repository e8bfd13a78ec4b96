//go:build release

package integration

import (
	"fmt"
	"testing"
	"time"
)

// dockerUp measures `up -d` of a new project with ten services.
func dockerUp(b *testing.B, t *table, with, without *dockerBed) {
	file := composeServer + "services:\n"
	for i := range 10 {
		file += fmt.Sprintf("  service%d: {<<: *server}\n", i)
	}
	ours, theirs := with.project("bench", file), without.project("bench", file)
	timed := func(compose func(...string) composeResult) func() float64 {
		return func() float64 {
			start := time.Now()
			compose("up", "-d")
			defer compose("down")
			return ms(time.Since(start))
		}
	}
	out := alternate("up of ten services", scaled(5), timed(ours.compose), timed(theirs.plain))
	t.spread("stellar compose up, ten services", "ms", out[0])
	t.spread("docker compose up without Stellar, ten services", "ms", out[1])
	t.ratio("compose up, Stellar / plain Docker", out[0], out[1])
}
