//go:build release

package integration

import (
	"fmt"
	"testing"
	"time"
)

// benchCompose measures `up -d` of a new project with ten services, in turns with nerdctl's bridge.
func benchCompose(b *testing.B, t *table) {
	bed := startNode(b, nodeOptions{nerdctl: true})
	file := composeServer + "services:\n"
	for i := range 10 {
		file += fmt.Sprintf("  service%d: {<<: *server}\n", i)
	}
	d := bed.project("bench", file)
	var ours, bridge samples
	for range scaled(5) {
		start := time.Now()
		d.compose("up", "-d")
		ours.add(time.Since(start))
		bed.gets("bench-service0-1", map[string]string{"service9": "service9"})
		d.compose("down")

		start = time.Now()
		bed.nerd("compose", "--project-directory", d.path, "up", "-d")
		bridge.add(time.Since(start))
		bed.nerd("compose", "--project-directory", d.path, "down")
	}
	t.spread("stellar compose up, ten services", "ms", ours)
	t.spread("nerdctl compose up on its bridge, ten services", "ms", bridge)
	t.ratio("compose up, Stellar / nerdctl's bridge", ours, bridge)
}
