//go:build release

package integration

import (
	"fmt"
	"maps"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx/need"
)

// TestSitesRollingUpgrade: while a cluster with two homes is upgraded from the last release, node by node,
// each pair keeps its direct, tunnel or relay path and loses no packet.
func TestSitesRollingUpgrade(t *testing.T) {
	t.Parallel()
	need.Root(t)
	need.Programs(t, "go")
	h := startHomes(t, lastRelease.build(t))
	paths := map[*node]map[string]string{}
	lost := map[string]func() (int, int){}
	for _, m := range h.machines() {
		paths[m] = m.paths()
	}
	for _, pair := range [][2]*node{{h.server, h.b}, {h.b, h.c}, {h.c, h.d}, {h.d, h.server}} {
		lost[pair[0].name+" to "+pair[1].name] = pair[0].pinging("web", h.address[pair[1]])
	}
	// The server is in the middle, so both a new node and an old one follow a server of the other version.
	for _, upgraded := range []*node{h.b, h.server, h.d, h.c} {
		if err := upgraded.stopAgent(syscall.SIGTERM); err != nil {
			t.Errorf("%s: %v", upgraded.name, err)
		}
		upgraded.build = ""
		upgraded.startAgent()
		for _, m := range h.machines() {
			m.awaitReady()
			m.eventually(m.name+" keeps its paths after the upgrade of "+upgraded.name, func() error {
				if got := m.paths(); !maps.Equal(got, paths[m]) {
					return fmt.Errorf("got %v, want %v", got, paths[m])
				}
				return nil
			})
		}
	}
	h.awaitPaths()
	for what, f := range lost {
		wantNoLoss(t, what, f)
	}
}
