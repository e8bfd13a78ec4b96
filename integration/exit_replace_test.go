//go:build release

package integration

import (
	"slices"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// TestExitSurvivesReplacement replaces the home machine, and starts its projects there with Docker alone. One project had a
// connected network, and one a managed network. No packet may arrive from the home's address.
func TestExitSurvivesReplacement(t *testing.T) {
	t.Parallel()
	b := newExitBed(t, exitSetup{docker: debianDocker, labelledNetwork: "default", otherNetwork: "bots"})
	b.routed = slices.DeleteFunc(b.routed, func(s sender) bool { return !s.docker })
	managed := b.routed[1]
	b.setExit(b.server.name)
	b.checked = b.counter.read()
	b.wantExit("before the replacement")

	b.replaceHome()
	for _, s := range b.routed {
		b.project(s).plain("up", "-d")
	}
	b.wantExit("after docker compose up")
	dockerConsole{node: b.home}.wantInterfaces(managed.name, 2)
	b.home.awaitNoFindings()

	b.project(managed).plain("down")
	b.project(managed).compose("up", "-d")
	b.wantExit("after stellar compose up")
	dockerConsole{node: b.home}.wantInterfaces(managed.name, 1)
	b.home.awaitNoFindings()
}

// replaceHome lets a new machine take the place of the home machine.
func (b *exitBed) replaceHome() {
	name := b.home.name
	b.powerOffHome()
	b.home.containers = nil
	options := nodeOptions{docker: debianDocker, images: []testx.Image{testx.MustProbe(b.t)}}
	b.home = b.in.newNode(options).atSite(b.site, 13)
	clear(b.projects)
	b.home.startAgent()
	b.home.cli("cluster", "join", exitAddress, "--token-file", writeConfig(b.t, b.server.token("--replace", name)), "--replace", name)
}
