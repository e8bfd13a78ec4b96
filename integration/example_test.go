package integration

import (
	"fmt"
	"strings"
	"testing"
)

// TestExample is the model for a new whole-node test. It shows that a container on a server reaches one behind a NAT
// by its name, also after a power failure at home.
//
// Run it with `sudo go test -tags grpcnotrace -v -run TestExample ./integration`.
func TestExample(t *testing.T) {
	// Each test has namespaces and processes of its own, which end with it, so all tests run in parallel.
	t.Parallel()

	// A lab is an internet to which a test adds sites and nodes. For nodes on one LAN that never reboot, startNode and
	// startCluster are shorter. nodeOptions selects a configuration file, an earlier release, nerdctl or Docker.
	// A node of nodeOptions{docker: debianDocker} runs Docker's commands with its method docker, and compose with project.
	in := newLab(t)
	server := in.newNode(nodeOptions{}).atPublic(1)
	home := in.newNode(nodeOptions{}).atSite(in.newSite(10), 12)

	// cli runs `stellar` on a node, and fails the test if the command fails.
	// lab.startServerAndHome forms such a pair in one call.
	server.startAgent()
	server.cli("cluster", "init")
	server.awaitReady()
	home.startAgent()
	home.joinAt(server, "192.0.2.1")

	// serve starts a busybox with the label stellar.io/network, and starts it again at each boot.
	server.serve("client")
	home.serve("db")

	// Wait for a condition instead of sleeping. eventually repeats a check until it passes, and shows the agent's log if it never does.
	reachesDatabase := func() error {
		address := home.await("db", "attached").Address
		out, err := server.exec("client", "ping", "-c", "1", "-W", "1", "db")
		if err == nil && !strings.Contains(out, "from "+address+":") {
			return fmt.Errorf("the answer does not come from %s:\n%s", address, out)
		}
		return err
	}
	server.eventually("the client reaches db", reachesDatabase)

	home.powerOff()
	home.powerOn()
	home.awaitReady()
	server.eventually("the client reaches db after the power failure", reachesDatabase)

	// When the test ends, it also fails if an agent has logged an error, panicked or raced.
}
