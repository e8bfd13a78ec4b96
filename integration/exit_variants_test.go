//go:build release

package integration

import (
	"fmt"
	"slices"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// TestExitSurvivesReplacement replaces the home machine, and starts its projects there with Docker alone. One project had a
// connected network, and one a managed network. No packet may arrive from the home's address.
func TestExitSurvivesReplacement(t *testing.T) {
	t.Parallel()
	b := newExitCluster(t, 0)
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
func (b *exitCluster) replaceHome() {
	name := b.home.name
	b.powerOffHome()
	b.home.containers = nil
	options := nodeOptions{docker: debianDocker, images: []testx.Image{testx.MustProbe(b.t)}}
	b.home = b.in.newNode(options).atSite(b.site, 13)
	clear(b.projects)
	b.home.startAgent()
	b.home.cli("cluster", "join", exitAddress, "--token-file", writeConfig(b.t, b.server.token("--replace", name)), "--replace", name)
}

// TestExitWithNerdctl starts senders whose default routes are in networks without the exit: in another network of their
// compose project, and in nerdctl's own bridge. No packet may arrive from the home's address.
func TestExitWithNerdctl(t *testing.T) {
	t.Parallel()
	in := newLab(t)
	b := &exitCluster{t: t, in: in, site: in.newSite(10), server: in.newNode(nodeOptions{}).atPublic(1)}
	b.recipient = b.dualStackHost(77)
	b.counter = newPacketCounter(t, b.recipient, onArrival)
	home := in.newNode(nodeOptions{nerdctl: true, images: []testx.Image{testx.MustProbe(t)}}).atSite(b.site, 12)
	nerdctl := home
	b.server.startAgent()
	b.server.cli("cluster", "init", "--network", "10.64.0.0/12")
	home.startAgent()
	home.joinAt(b.server, exitAddress)

	app, bridged, control := sender{name: "app", port: 9000}, sender{name: "bridged", port: 9010}, sender{name: "control", port: 9020, control: true}
	b.routed = []sender{app, bridged}
	wantSource := func(step, source string, s sender) {
		t.Helper()
		before := b.counter.read()
		home.eventually(step+": packets arrive from "+source, func() error {
			if counts := b.counter.read().since(before); counts[packetKey{source, s.port}] == 0 {
				return fmt.Errorf("the packets of %s, by source and port: %v", s.name, counts.to(s.port))
			}
			return nil
		})
		b.wantNoNewLeaks(step)
	}
	project := nerdctl.project("mail", fmt.Sprintf(`services:
  app: {image: %s, pull_policy: never, stop_signal: SIGKILL, command: [sh, -c, %q], networks: [a-proxy, default]}
networks: {a-proxy: {}}
`, testx.ProbeName, app.script()))
	project.compose("up", "-d")
	b.server.cli("network", "set", "mail-default", "--exit", b.server.name)
	b.checked = b.counter.read()
	wantSource("after the command", exitAddress, app)
	project.compose("down")
	project.compose("up", "-d")
	wantSource("after down and up", exitAddress, app)

	nerdctl.nerd("run", "-d", "--pull", "never", "--name", control.name, testx.ProbeName, "sh", "-c", control.script())
	wantSource("only in nerdctl's bridge", homePublic, control)
	nerdctl.nerd("run", "-d", "--pull", "never", "--name", bridged.name, "--label", "stellar.io/network=mail-default", testx.ProbeName, "sh", "-c", bridged.script())
	wantSource("beside nerdctl's bridge", exitAddress, bridged)
	nerdctl.nerd("restart", "-t", "0", bridged.name)
	wantSource("after a restart", exitAddress, bridged)
	wantSource("at the end", homePublic, control)
}
