//go:build release

package integration

import (
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

// TestClusterUpgradeFromEarlier is TestClusterRollingUpgrade from each earlier release.
func TestClusterUpgradeFromEarlier(t *testing.T) {
	t.Parallel()
	upgradeFrom(t, releases[:len(releases)-1])
}

// TestOldNodeJoinsNewCluster: a new cluster stores its allowed sources, so it refuses a node
// that could not read them. With --allow-from any it stores none, and the node joins.
func TestOldNodeJoinsNewCluster(t *testing.T) {
	t.Parallel()
	need.Root(t)
	need.Programs(t, "go")
	from := level2Release
	lan := testx.NewLAN(t, 3)
	restricted, open := newNode(t, lan, 0, nodeOptions{}), newNode(t, lan, 1, nodeOptions{})
	old := newNode(t, lan, 2, nodeOptions{build: from.build(t)})
	restricted.startAgent("--init")
	open.startAgent("--init", "--allow-from", "any")
	old.startAgent()
	restricted.awaitReady()
	open.awaitReady()
	restricted.wantListed(`"allowFrom": "none"`, "network", "inspect", "default", "-o", "json")

	_, err := old.tryJoin(restricted, restricted.token())
	if want := "version " + from.commit + " of Stellar is too old for this cluster"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("join: got %v, want %q", err, want)
	}
	old.join(open, open.token())
}
