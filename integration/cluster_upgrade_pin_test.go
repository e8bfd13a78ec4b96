//go:build faults || release

package integration

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/network/forwards"
	"stellar.io/stellar/internal/testx"
)

// forwardToNamesakes forwards two ports of the first node to containers of the second node, and then gives each a
// namesake: another project's service on the same node, and an external service on the third node. Visitors call both
// ports from then on.
//
// Call the returned function after the upgrade. It checks that each visitor has reached the port's target, and that the
// ports are pinned. It then removes the targets, and moves each port to the namesake with --pin.
func forwardToNamesakes(t *testing.T, nodes []*node) (check func()) {
	t.Helper()
	a, b, c := nodes[0], nodes[1], nodes[2]
	start := func(id, project, service string) {
		labels := networked()
		labels["com.docker.compose.project"], labels["com.docker.compose.service"] = project, service
		b.runContainer(testx.Run{ID: id, Image: testx.ProbeName, Labels: labels, Args: []string{"probe", "respond", id, "7000"}})
		b.await(id, "attached")
	}
	site, files, green := unique("site"), unique("files"), unique("namesake")
	start(site, "blue", "site")
	start(files, "storage", "files")
	a.forward("2203", "site:7000")
	a.forward("2204", "files:7000")
	start(green, "green", "site")
	c.background(c.host, probe, "respond", "namesake", "7000")
	c.cli("service", "add", "files", "host", "--network", "default", "--port", "7000", "--yes")
	targets := map[string]string{"192.0.2.1:2203": site, "192.0.2.1:2204": files}
	stop := visit(t, a.outside, targets)
	return func() {
		t.Helper()
		a.eventually("the ports are pinned", func() error { return a.hasReplicatedPin(b.name) })
		a.wantListed("service site of project blue on node "+b.name, "port", "ls")
		a.wantListed("service files of project storage on node "+b.name, "port", "ls")
		stop()
		for address, id := range targets {
			if err := b.containerd.Remove("default", id); err != nil {
				t.Fatal(err)
			}
			a.wantListed("to pin the port to", "port", "ls", "-o", "wide")
			if out, _ := a.outside.Output("timeout", "1", probe, "call", address); strings.Contains(out, " 7000 ") {
				t.Errorf("without its target, %s answers %.40q", address, out)
			}
		}
		a.forward("2203", "site:7000", "--pin", b.name+"/green")
		a.forward("2204", "files:7000", "--pin", c.name)
		for address, want := range map[string]string{"192.0.2.1:2203": green, "192.0.2.1:2204": "namesake"} {
			if out, err := a.outside.Output("timeout", "30", probe, "call", address); !strings.HasPrefix(out, want+" ") {
				t.Errorf("after --pin, a visitor of %s gets %.40q (%v), want %s", address, out, err, want)
			}
		}
	}
}

// wantPinRefused checks that neither an upgraded nor an old agent moves a port of forwardToNamesakes, or adds a port, with
// a pin that an old node cannot read. target is the node of the namesake.
func wantPinRefused(from release, upgraded, old, listener, target *node) {
	upgraded.t.Helper()
	for n, want := range map[*node]string{upgraded: old.name + " (version " + from.commit + ")", old: "agent is too old for --pin"} {
		for _, port := range []string{"2203", "2205"} {
			n.refuses(7, want, "port", "add", port, "site:7000", "--node", listener.name, "--pin", target.name+"/green")
		}
		if out := n.cli("port", "ls", "-o", "name"); strings.Contains(out, "2205") {
			n.t.Errorf("%s has added the refused port:\n%s", n.name, out)
		}
	}
}

// visit calls each address again and again until stop is called. The answer must begin with the address's name.
func visit(t *testing.T, client *testx.NetNS, names map[string]string) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var visitors sync.WaitGroup
	for address, name := range names {
		visitors.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
				if out, err := client.Output("timeout", "30", probe, "call", address); !strings.HasPrefix(out, name+" ") {
					t.Errorf("a visitor of %s gets %.40q (%v), want %s", address, out, err, name)
					return
				}
			}
		})
	}
	stop = func() { cancel(); visitors.Wait() }
	t.Cleanup(stop)
	return stop
}

// hasReplicatedPin returns an error unless this node's replica has a pin to the named node, and has all pins that this
// node keeps.
func (n *node) hasReplicatedPin(target string) error {
	var saved struct{ Directory forwards.Directory }
	if err := atomicfile.ReadJSON(filepath.Join(n.dir, "data", forwards.File), &saved); err != nil {
		return err
	}
	found := false
	for _, f := range saved.Directory.Ports {
		if pin := saved.Directory.PinOf(f); f.Pin.Node == "" && pin.Node != "" {
			return fmt.Errorf("only node %s knows that port %d is pinned to %s", n.name, f.Port, pin)
		}
		found = found || f.Pin.Node == target
	}
	if !found {
		return fmt.Errorf("no port is pinned to node %s: %+v", target, saved.Directory.Ports)
	}
	return nil
}
