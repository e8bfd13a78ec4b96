//go:build release

package integration

import (
	"testing"
)

// TestGoingBack takes an upgraded member back to the latest release by the steps of the manual.
// The server still runs that release.
func TestGoingBack(t *testing.T) {
	t.Parallel()
	j := newJourney(t)
	old := nodeOptions{build: releasedProgram(t)}
	server, home := j.newNode(old).atPublic(1), j.newNode(nodeOptions{}).atSite(j.newSite(10), 12)
	server.startAgent("--init")
	server.awaitReady()
	home.startAgent()
	home.joinAt(server, "192.0.2.1")
	proxy := server.serve("proxy")
	home.serve("app")
	if _, err := j.types(home, "systemctl stop stellar && stellar agent reset"); err != nil {
		t.Fatal(err)
	}
	home.build = old.build
	home.startAgent()
	home.cli("cluster", "join", "192.0.2.1:9640", "--token-file", writeConfig(t, server.token("--replace", home.name)), "--replace", home.name)
	home.await("app", "attached")
	home.awaitPacket("app", proxy.Address)
	server.wantListed(releaseCommit, "node", "ls")
}
