//go:build release

package integration

import (
	"fmt"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// TestExitWithNerdctl starts senders whose default routes are in networks without the exit: in another network of their
// compose project, and in nerdctl's own bridge. No packet may arrive from the home's address.
func TestExitWithNerdctl(t *testing.T) {
	t.Parallel()
	in := newLab(t)
	b := &exitBed{t: t, in: in, site: in.newSite(10), server: in.newNode(nodeOptions{}).atPublic(1)}
	b.recipient = b.dualStackHost(77)
	b.counter = newPacketCounter(t, b.recipient, onArrival)
	home := in.newNode(nodeOptions{nerdctl: true, images: []testx.Image{testx.MustProbe(t)}}).atSite(b.site, 12)
	nerdctl := home
	b.server.startAgent()
	b.server.cli("cluster", "init", "--network", "10.64.0.0/12")
	home.startAgent()
	home.joinAt(b.server, exitAddress)

	app, bridged, control := sender{name: "app", port: 9000}, sender{name: "bridged", port: 9010}, sender{name: "control", port: 9020}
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
