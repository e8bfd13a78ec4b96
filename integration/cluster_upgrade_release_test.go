//go:build release

package integration

import (
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

// oldestRelease is the earliest commit whose agents can run beside the program under test; see membership.OldestLevel.
var oldestRelease = release{"28fd888c", 8}

// TestOldestRollingUpgrade is TestClusterRollingUpgrade for oldestRelease. The forwarded ports get pins of the present
// level, and a new pin is refused until the last node is upgraded.
func TestOldestRollingUpgrade(t *testing.T) {
	t.Parallel()
	testRollingUpgrade(t, oldestRelease)
}

// TestOldNodeJoinsNewCluster: a new cluster stores encrypt=auto, so it refuses a node that would send plain packets.
func TestOldNodeJoinsNewCluster(t *testing.T) {
	t.Parallel()
	need.Root(t)
	need.Programs(t, "go")
	lan := testx.NewLAN(t, 2)
	first, old := newNode(t, lan, 0, nodeOptions{sharedSwitch: true}), newNode(t, lan, 1, nodeOptions{build: oldestRelease.build(t)})
	first.startAgent("--init")
	old.startAgent()
	first.awaitReady()

	_, err := old.tryJoin(first, first.token())
	if want := "version " + oldestRelease.commit + " of Stellar is too old for this cluster"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("join: got %v, want %q", err, want)
	}
}
