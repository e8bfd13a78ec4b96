package integration

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/scenario"
	"stellar.io/stellar/internal/testx/wait"
)

// programControl is the control address of the responders outside containers. Such a responder can share its network
// namespace with the target of an external service.
var programControl = netip.MustParseAddrPort("127.0.0.1:7199")

// TestReachabilityMatrix sends TCP and UDP from every kind of sender to every kind of destination, and compares the
// results and the source addresses with the list in docs/security.md. It repeats that without any agent.
func TestReachabilityMatrix(t *testing.T) {
	t.Parallel()
	c := &scenarioCluster{t: t, world: scenario.Matrix()}
	now := c.startMatrix()
	c.probeMatrix(now, 1, "with the agents running")
	for _, m := range slices.Backward(c.nodes) {
		c.must(m.stopAgent(syscall.SIGTERM))
	}
	c.probeMatrix(now, 2, "with the agents stopped")
}

// startMatrix builds the cluster, and waits until its nodes have their final paths.
func (c *scenarioCluster) startMatrix() *observation {
	need.Root(c.t)
	began := time.Now()
	c.buildSites()
	c.t.Cleanup(c.saveLogs)
	c.form()
	c.startPrograms()
	c.converge(c.addressesIPv6())
	c.converge(c.sitePaths())
	c.t.Logf("set-up: %s", time.Since(began).Round(time.Second))
	return c.observe()
}

// startPrograms starts a responder on each host, neighbor and laptop. It routes the stranger's packets for the
// cluster's addresses to the first node.
func (c *scenarioCluster) startPrograms() {
	w := c.world
	for _, program := range w.Programs() {
		var host *testx.NetNS
		switch program.Kind {
		case scenario.FromHost:
			host = c.nodes[program.Index].host
		case scenario.FromNeighbor:
			host = c.nodes[program.Index].neighbor
		case scenario.FromLaptop:
			host = c.laptop.host
		default: // A guest runs its responder already.
			continue
		}
		c.nodes[0].background(host, "env", "PROBE_CONTROL="+programControl.String(), probe, "respond", w.DescribeSource(program), strconv.Itoa(scenario.ProgramPort))
	}
	routes := c.strangerRoute("172.16.0.0/12", 0) + "\n" + c.strangerRoute(scenarioPrefix, 0)
	c.internet.lan.Outside.Run(c.t, "ip", "-batch", writeConfig(c.t, routes))
}

// probeMatrix probes all paths once, and reports each difference from the model. It begins with the allowed paths,
// which show that the cluster works, and repeats these until they pass.
func (c *scenarioCluster) probeMatrix(now *observation, step int, title string) {
	w, began := now.world, time.Now()
	var allowed, forbidden []expectation
	paths, withOrigin := w.AllPaths(), 0
	for _, p := range paths {
		switch outcome := w.Expect(p); outcome.Verdict {
		case scenario.Allowed:
			allowed = append(allowed, now.mustWork(p))
			if outcome.Origin != (scenario.Origin{}) {
				withOrigin++
			}
		case scenario.Forbidden:
			forbidden = append(forbidden, now.mustStayClosed(p, step))
		}
	}
	differences := repeatFailed(allowed)
	for _, err := range probeInParallel(forbidden, 768) { // Most of them only wait.
		if err != nil {
			differences = append(differences, err.Error())
		}
	}
	differences = append(differences, c.unansweredLeaks(now, step, differences)...)
	c.t.Logf("%s: %d paths in %s: %d allowed, %d of them with a known source address, %d forbidden, %d unspecified", title, len(paths),
		time.Since(began).Round(time.Second), len(allowed), withOrigin, len(forbidden), len(paths)-len(allowed)-len(forbidden))
	if len(differences) == 0 {
		return
	}
	slices.Sort(differences)
	file := filepath.Join(c.t.ArtifactDir(), fmt.Sprintf("differences-%d.txt", step))
	c.must(os.WriteFile(file, []byte(strings.Join(differences, "\n")+"\n"), 0o644))
	c.t.Errorf("%s, %d paths differ from the model; `go test -artifacts` keeps them all in %s:\n%s", title, len(differences), file,
		strings.Join(differences[:min(len(differences), 40)], "\n"))
}

// repeatFailed repeats each probe until it has passed, and returns the errors that remain at the deadline.
func repeatFailed(pending []expectation) (failures []string) {
	for deadline := time.Now().Add(wait.Timeout); ; time.Sleep(time.Second) {
		var failed []expectation
		failures = nil
		for i, err := range probeAll(pending) {
			if err != nil {
				failed, failures = append(failed, pending[i]), append(failures, err.Error())
			}
		}
		if len(failed) == 0 || time.Now().After(deadline) {
			return failures
		}
		pending = failed
	}
}

// unansweredLeaks returns the forbidden datagrams that have arrived, except those whose answers are among the known differences.
func (c *scenarioCluster) unansweredLeaks(now *observation, step int, known []string) (out []string) {
	leaks := c.leaks(now.sources[scenario.Source{Kind: scenario.FromInternet}], controlAddress, step)
	for _, container := range c.containers {
		leaks = append(leaks, c.leaks(container.netns, controlAddress, step)...)
	}
	for _, program := range now.world.Programs() {
		control := programControl
		if program.Kind == scenario.FromGuest {
			control = controlAddress
		}
		leaks = append(leaks, c.leaks(now.sources[program], control, step)...)
	}
	slices.Sort(leaks)
	for _, path := range slices.Compact(leaks) {
		if !slices.ContainsFunc(known, func(d string) bool { return strings.HasPrefix(d, "never: "+path+":") }) {
			out = append(out, "never: "+path+": the datagram arrives, but no answer does")
		}
	}
	return out
}
