package integration

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"syscall"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/scenario"
)

// guestName is the container on Docker's default bridge.
const guestName = "guest"

// stopDocker leaves the containers running.
func (m *scenarioNode) stopDocker() {
	if m.daemon.cmd != nil {
		m.daemon.stop(syscall.SIGTERM)
	}
}

// startGuest starts the guest of a node that has one, in place of an earlier one.
func (c *scenarioCluster) startGuest(node int) {
	if c.world.HasBridges(node) {
		m := c.nodes[node]
		m.daemon.docker("rm", "--force", guestName)
		publish := fmt.Sprintf("--publish=0.0.0.0:%d:%d", scenario.GuestPort, scenario.FirstPort)
		run := []string{"run", "-d", "--log-driver", "none", "--name", guestName, publish, publish + "/udp", testx.ProbeName, "/bin/probe"}
		m.daemon.docker(append(run, respondArgs(c.world.DescribeSource(scenario.Source{Kind: scenario.FromGuest, Index: node}))...)...)
		m.guest = c.netnsAt(fmt.Sprintf("/proc/%d/ns/net", m.pid(guestName)))
		addresses, err := m.guest.addresses(netip.Addr.Is4)
		c.must(err)
		m.guestAddress = addresses[0]
	}
}

// connectedSubnet returns Docker's subnet of a connected network. As on real hosts, it is the same on every node.
func connectedSubnet(network int) netip.Prefix {
	return netip.MustParsePrefix(fmt.Sprintf("10.99.%d.0/24", network))
}

// createNetworks creates the networks in a node's Docker that the scenario connects. It returns their names.
func (c *scenarioCluster) createNetworks(node int) (names []string) {
	w, m := c.world, c.nodes[node]
	if !w.HasBridges(node) {
		return nil
	}
	existing := strings.Fields(m.daemon.docker("network", "ls", "--format", "{{.Name}}")) // The node may have been a member before.
	for i, n := range w.Networks {
		if n.Docker != scenario.Connected {
			continue
		}
		if !slices.Contains(existing, n.Name) {
			m.daemon.docker("network", "create", fmt.Sprint("--internal=", n.Internal), "--subnet", connectedSubnet(i).String(), n.Name)
		}
		names = append(names, n.Name)
	}
	return names
}

// connectNetworks calls createNetworks on a new member, and connects those networks.
func (c *scenarioCluster) connectNetworks(node int) {
	m := c.nodes[node]
	for _, name := range c.createNetworks(node) {
		m.stellarDocker("connect", name, "--yes")
	}
}

// findOnBridges waits until the agent has an endpoint for each of a container's addresses.
func (c *scenarioCluster) findOnBridges(w *scenario.World, i int) {
	container, found := w.Containers[i], &c.containers[i]
	m, names := c.nodes[container.Node], w.NetworkNames(container)
	hasSecondInterface := w.InConnectedNetworks(i) || container.Client == scenario.DockerPlain
	m.eventually(container.Name+" has its endpoints", func() error {
		addrs, err := found.netns.addresses(netip.Addr.Is4)
		if err != nil {
			return err
		}
		leases, own := map[int]netip.Addr{}, map[int]netip.Addr{}
		endpoints := m.endpointsOf(container.Name)
		for _, e := range endpoints {
			at := slices.Index(names, e.Network)
			if at < 0 || !e.Up() {
				continue
			}
			network, dockerIndex := container.Networks[at], slices.Index(addrs, e.DockerAddress)
			if hasSecondInterface && slices.Contains(addrs, e.Address) {
				dockerIndex = slices.IndexFunc(addrs, connectedSubnet(network).Contains)
				if container.Client == scenario.DockerPlain {
					dockerIndex = slices.IndexFunc(addrs, func(a netip.Addr) bool { return a != e.Address })
				}
			}
			if dockerIndex >= 0 {
				leases[network], own[network] = e.Address, addrs[dockerIndex]
			}
		}
		wantAddresses := len(names)
		if hasSecondInterface {
			wantAddresses *= 2
		}
		if len(leases) != len(names) || len(addrs) != wantAddresses {
			return fmt.Errorf("it has %v, and the endpoints %+v", addrs, endpoints)
		}
		found.addresses, found.onInterface = leases, own
		return nil
	})
}
