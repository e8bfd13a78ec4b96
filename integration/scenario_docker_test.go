//go:build faults || release

package integration

import (
	"fmt"
	"net/netip"
	"slices"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/scenario"
)

// guestName is the container on Docker's default bridge.
const guestName = "guest"

// useResolver gives the node's Docker the hosts' resolver.
func (m *scenarioNode) useResolver(t *testing.T) {
	t.Helper()
	(&dockerBed{composeBed: newComposeBedFor(m.node, m.docker.client())}).useResolver(routerAddress)
}

// stopDocker leaves the containers running.
func (m *scenarioNode) stopDocker() {
	if m.docker.cmd != nil {
		m.docker.stop(syscall.SIGTERM)
	}
}

// startGuest starts the guest of a node that has one, in place of an earlier one.
func (c *scenarioCluster) startGuest(node int) {
	if m := c.nodes[node]; c.world.HasBridges(node) {
		m.docker.docker("rm", "--force", guestName)
		m.docker.docker(append([]string{"run", "-d", "--log-driver", "none", "--name", guestName, testx.ProbeName, "/bin/probe"}, respondArgs(guestName)...)...)
		m.guest = c.netnsAt(fmt.Sprintf("/proc/%d/ns/net", m.pid(guestName)))
	}
}

// findOnBridges waits until the agent has an endpoint for each of a container's addresses.
func (c *scenarioCluster) findOnBridges(w *scenario.World, i int) {
	container, found := w.Containers[i], &c.containers[i]
	m, names := c.nodes[container.Node], w.NetworkNames(container)
	m.eventually(container.Name+" has its endpoints", func() error {
		addrs, err := found.netns.addresses(netip.Addr.Is4)
		if err != nil {
			return err
		}
		leases, own := map[int]netip.Addr{}, map[int]netip.Addr{}
		endpoints := (&composeBed{node: m.node}).endpointsOf(container.Name)
		for _, e := range endpoints {
			if at := slices.Index(names, e.Network); at >= 0 && e.Up() && slices.Contains(addrs, e.DockerAddress) {
				leases[container.Networks[at]], own[container.Networks[at]] = e.Address, e.DockerAddress
			}
		}
		if len(leases) != len(names) || len(addrs) != len(names) {
			return fmt.Errorf("it has %v, and the endpoints %+v", addrs, endpoints)
		}
		found.addresses, found.onInterface = leases, own
		return nil
	})
}
