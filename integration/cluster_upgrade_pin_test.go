package integration

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
)

// forwardToNamesakes forwards two ports of the first node to containers of the second node, and then gives each a
// namesake: another project's service on the same node, and an external service on the third node. Two more ports lead to
// a container and an external service that have no namesake. Visitors call all ports from then on.
//
// Call the returned function after the upgrade. It checks that each visitor has reached the port's target, and that the
// ports are pinned. It then removes the first two targets, and moves each of their ports to the namesake with --pin.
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
	c.cli("service", "add", "printer", "host", "--network", "default", "--port", "7000", "--yes")
	wiki := unique("wiki")
	start(wiki, "docs", "wiki")
	a.forward("2206", "wiki:7000")
	a.forward("2207", "printer:7000", "--masquerade")
	targets := map[string]string{"192.0.2.1:2203": site, "192.0.2.1:2204": files}
	stop, stopOthers := visit(t, a.outside, targets), visit(t, a.outside, map[string]string{"192.0.2.1:2206": wiki, "192.0.2.1:2207": "namesake"})
	return func() {
		t.Helper()
		a.wantListed("service site of project blue on node "+b.name, "port", "ls")
		a.wantListed("service files of project storage on node "+b.name, "port", "ls")
		a.wantListed("service wiki of project docs on node "+b.name, "port", "ls")
		c.wantListed(`"masquerade": true`, "port", "ls", "-o", "json")
		stop()
		stopOthers()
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
		a.forward("2204", "files:7000", "--pin", c.name, "--masquerade")
		for address, want := range map[string]string{"192.0.2.1:2203": green, "192.0.2.1:2204": "namesake"} {
			if out, err := a.outside.Output("timeout", "30", probe, "call", address); !strings.HasPrefix(out, want+" ") {
				t.Errorf("after --pin, a visitor of %s gets %.40q (%v), want %s", address, out, err, want)
			}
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
