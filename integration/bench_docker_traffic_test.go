//go:build release

package integration

import (
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// The network setups that the benchmark compares. These names appear in the rows of the result table.
const (
	sideStellar     = "Stellar" // a managed network
	sideStellarFast = "Stellar with the fast path"
	sideConnected   = "a connected network"
	sideUnrelated   = "containers outside Stellar"
	sideSwarm       = "Swarm's overlay"
	sidePlainDocker = "a plain bridge"
	sidePublished   = "a published port outside Stellar"
	sidePlainPort   = "a published port without Stellar"
	sideEgress      = "egress outside Stellar"
	sidePlainEgress = "egress without Stellar"
)

// dockerRounds is the number of rounds per measurement. It is higher than the usual flowRounds because the README
// publishes these results.
const dockerRounds = 31

// These Docker networks connect the benchmark's containers. Every machine has meshNetwork. Stellar's machines without
// the fast path also have a connected network, and the first of them has a network that Stellar does not touch.
const meshNetwork, connectedNetwork, unrelatedNetwork = "mesh", "connected", "unrelated"

// sideGroup is a group of setups that are measured in turns, on one path.
type sideGroup struct {
	path     int // an index of paths
	compared []side
	baseline side // on machines without Stellar, so that Stellar's rules cannot slow it down
}

// dockerSides holds the setups whose traffic is compared.
type dockerSides struct {
	within, between   sideGroup // containers of one machine, and of two machines
	published, egress sideGroup // a container outside Stellar's networks, and a device on the link
	fast              side      // joins within and between
}

// startSides starts the containers of all setups.
func (m dockerMachines) startSides(b *testing.B) dockerSides {
	managed := side{sideStellar, stellarMesh(b, m.stellar)}
	unrelated := side{sideUnrelated, plainBridge(b, m.stellar[0], unrelatedNetwork, "unrelated-")}
	connected := side{sideConnected, connectedBridges(b, m.stellar)}
	plain := side{sidePlainDocker, plainBridge(b, m.plain, meshNetwork, "")}
	published, egress := publishedPort(b, m.stellar[0], unrelatedNetwork, m.device)
	startTwinNetworks(b, m.twin)
	plainPort, plainEgress := publishedPort(b, m.twin, unrelatedNetwork, m.device)
	return dockerSides{
		within:    sideGroup{0, []side{managed, unrelated}, plain},
		between:   sideGroup{1, []side{managed, connected}, side{sideSwarm, swarmOverlay(b, m.swarm)}},
		published: sideGroup{1, []side{{sidePublished, published}}, side{sidePlainPort, plainPort}},
		egress:    sideGroup{1, []side{{sideEgress, egress}}, side{sidePlainEgress, plainEgress}},
		fast:      side{sideStellarFast, stellarMesh(b, m.fast)},
	}
}

// measure adds the rows of all groups. The caller must have applied the setting.
func (s dockerSides) measure(b *testing.B, t *table, setting hostSetting) {
	groups := []sideGroup{s.within, s.between, s.published, s.egress}
	if setting.fastPath {
		groups = []sideGroup{s.within.with(s.fast), s.between.with(s.fast), s.published, s.egress}
	}
	for _, group := range groups {
		group.measure(b, t, setting.rowPrefix)
	}
}

// with returns a copy of the group that also compares another setup.
func (g sideGroup) with(another side) sideGroup {
	g.compared = append(slices.Clone(g.compared), another)
	return g
}

// measure adds the rows of all four measures.
func (g sideGroup) measure(b *testing.B, t *table, rowPrefix string) {
	sides := g.with(g.baseline).compared
	for _, measure := range []flowMeasure{smallPackets, tcpStream, roundTrips, connections} {
		results := measureSides(b, t, rowPrefix, dockerRounds, measure, g.path, sides)
		for _, own := range g.compared {
			results.ratio(own.name, g.baseline.name)
		}
	}
}

// stellarMesh starts a client and two servers in a Stellar network, and returns the two client-server pairs. The client
// uses the addresses that DNS would return:
//   - The server on the same machine is reached at its Docker-assigned address.
//   - The server on the other machine is reached at its Stellar-assigned address.
func stellarMesh(b *testing.B, hosts [2]*node) paths {
	hosts[0].cli("network", "create", meshNetwork, "--docker")
	for _, host := range hosts {
		host.eventually("Docker has the network", func() error { _, err := host.daemon.do("network", "inspect", meshNetwork); return err })
	}
	client, near, far := hosts[0].startGuest(b, meshNetwork, "client"), hosts[0].startGuest(b, meshNetwork, "near"), hosts[1].startGuest(b, meshNetwork, "far")
	hosts[0].awaitLease("client")
	hosts[0].awaitLease("near")
	far.addr = hosts[1].awaitLease("far")
	hosts[0].takes("direct", hosts[1])
	hosts[1].takes("direct", hosts[0])
	return paths{client.to(near), client.to(far)}
}

// connectedBridges starts a client and a server in ordinary Docker networks of two machines, and then connects these
// networks. It returns the containers as the pair to measure across machines.
func connectedBridges(b *testing.B, hosts [2]*node) paths {
	var guests [2]guest
	for i, name := range []string{"connected-client", "connected-far"} {
		hosts[i].docker("network", "create", connectedNetwork)
		guests[i] = hosts[i].startGuest(b, connectedNetwork, name)
		hosts[i].stellarDocker("connect", connectedNetwork)
		guests[i].addr = hosts[i].awaitLease(name)
	}
	hosts[0].awaitPing("connected-client", guests[1].addr)
	return paths{1: guests[0].to(guests[1])}
}

// plainBridge starts a client and a server, whose names begin with prefix, in a new Docker bridge network. It returns
// them as the pair to measure within one machine.
func plainBridge(b *testing.B, host *node, network, prefix string) paths {
	host.docker("network", "create", network)
	return paths{0: host.startGuest(b, network, prefix+"client").to(host.startGuest(b, network, prefix+"near"))}
}

// startTwinNetworks gives a machine without Stellar the Docker networks and containers that the first of Stellar's
// machines has. Docker's own rules grow with both, and a routed packet passes most of those rules.
func startTwinNetworks(b *testing.B, host *node) {
	plainBridge(b, host, meshNetwork, "")
	plainBridge(b, host, unrelatedNetwork, "unrelated-")
	host.docker("network", "create", connectedNetwork)
	host.startGuest(b, connectedNetwork, "connected-client")
}

// publishedPort starts a container that publishes the measured port in an existing network. It returns the pair for a
// device's calls to that port, and the pair for the container's calls to the device.
func publishedPort(b *testing.B, host *node, network string, device guest) (published, egress paths) {
	port := fmt.Sprintf("%d:%[1]d", flowPort)
	container := host.startGuest(b, network, "published", "-p", port+"/tcp", "-p", port+"/udp")
	return paths{1: flow{device.ns, container.ns, host.uplinkAddress()}}, paths{1: container.to(device)}
}

// uplinkAddress returns the machine's IPv4 address on its link.
func (b *node) uplinkAddress() netip.Addr {
	b.t.Helper()
	fields := strings.Fields(b.host.Run(b.t, "ip", "-4", "-brief", "address", "show", "dev", "eth0"))
	return netip.MustParsePrefix(fields[len(fields)-1]).Addr()
}

// swarmOverlay joins two machines into a Swarm with an attachable overlay network. It starts a client on one machine
// and a server on the other, and returns them as the pair to measure across machines.
func swarmOverlay(b *testing.B, hosts [2]*node) paths {
	manager, worker := hosts[0], hosts[1]
	manager.docker("swarm", "init", "--advertise-addr", "eth0")
	address := manager.docker("info", "-f", "{{.Swarm.NodeAddr}}")
	worker.docker("swarm", "join", "--token", manager.docker("swarm", "join-token", "-q", "worker"), address)
	manager.docker("network", "create", "--driver", "overlay", "--attachable", meshNetwork)
	client, far := manager.startGuest(b, meshNetwork, "client"), worker.startGuest(b, meshNetwork, "far")
	manager.awaitPing("client", far.addr)
	return paths{1: client.to(far)}
}

// awaitPing waits until a container reaches an address.
func (b *node) awaitPing(name string, addr netip.Addr) {
	b.t.Helper()
	b.eventually(fmt.Sprint(name, " reaches ", addr), func() error {
		_, err := b.daemon.do("exec", name, "ping", "-c", "1", "-W", "1", addr.String())
		return err
	})
}

// startGuest starts a container in a Docker network, and returns its namespace and the address that Docker has given it.
func (b *node) startGuest(t *testing.B, network, name string, flags ...string) guest {
	t.Helper()
	b.docker(slices.Concat([]string{"run", "-d", "--name", name, "--network", network}, flags, []string{testx.BusyboxName, "sleep", "infinity"})...)
	ns, err := os.Open(fmt.Sprintf("/proc/%s/ns/net", b.docker("inspect", "-f", "{{.State.Pid}}", name)))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = ns.Close() }) // A failed Close loses no data, because the file is read-only.
	addr := b.docker("inspect", "-f", "{{.NetworkSettings.Networks."+network+".IPAddress}}", name)
	return guest{&testx.NetNS{Path: ns.Name(), FD: int(ns.Fd())}, netip.MustParseAddr(addr)}
}

// awaitLease returns the address at which other machines reach a container.
func (b *node) awaitLease(name string) (lease netip.Addr) {
	b.t.Helper()
	b.eventually(name+" is attached", func() error {
		endpoints := b.endpointsOf(name)
		if len(endpoints) != 1 || endpoints[0].State != "attached" {
			return fmt.Errorf("its endpoints are %v", endpoints)
		}
		lease = netip.MustParseAddr(endpoints[0].Address.String())
		return nil
	})
	return lease
}
