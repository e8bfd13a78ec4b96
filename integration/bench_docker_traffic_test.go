//go:build release

package integration

import (
	"fmt"
	"net/netip"
	"os"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// The network setups that the benchmark compares. These names appear in the rows of the result table.
const (
	sideStellar     = "Stellar"
	sideStellarFast = "Stellar with the fast path"
	sideSwarm       = "Swarm's overlay"
	sidePlainDocker = "a plain bridge"
)

// dockerRounds is the number of rounds per measurement. It is higher than the usual flowRounds because the README
// publishes these results.
const dockerRounds = 41

// meshNetwork is the name of the Docker network that connects the benchmark's containers in every setup.
const meshNetwork = "mesh"

// dockerTraffic benchmarks traffic between Docker containers on Stellar, with and without the fast path. The baseline
// is a plain bridge within one machine, and Swarm's overlay between two machines. Each setup runs on separate machines,
// so that the firewall rules of one setup cannot slow down another.
func dockerTraffic(b *testing.B, t *table, version string, m dockerMachines) {
	ordinary, fast := side{sideStellar, stellarMesh(b, m.stellar)}, side{sideStellarFast, stellarMesh(b, m.fast)}
	peers := [2]side{{sidePlainDocker, plainBridge(b, m.plain)}, {sideSwarm, swarmOverlay(b, m.swarm)}}
	for _, measure := range []flowMeasure{smallPackets, tcpStream, roundTrips, connections} {
		for path, peer := range peers {
			results := measureSides(b, t, version+", ", dockerRounds, measure, path, []side{ordinary, fast, peer})
			results.ratio(sideStellar, peer.name)
			results.ratio(sideStellarFast, peer.name)
		}
	}
}

// stellarMesh starts a client and two servers in a Stellar network, and returns the two client-server pairs. The client
// uses the addresses that DNS would return:
//   - The server on the same machine is reached at its Docker-assigned address.
//   - The server on the other machine is reached at its Stellar-assigned address.
func stellarMesh(b *testing.B, beds [2]*dockerBed) paths {
	beds[0].cli("network", "create", meshNetwork, "--docker")
	for _, bed := range beds {
		bed.eventually("Docker has the network", func() error { _, err := bed.daemon.do("network", "inspect", meshNetwork); return err })
	}
	client, near, far := beds[0].meshGuest(b, "client"), beds[0].meshGuest(b, "near"), beds[1].meshGuest(b, "far")
	beds[0].awaitLease("client")
	beds[0].awaitLease("near")
	far.addr = beds[1].awaitLease("far")
	beds[0].takes("direct", beds[1].node)
	beds[1].takes("direct", beds[0].node)
	return paths{client.to(near), client.to(far)}
}

// plainBridge starts a client and a server in a Docker bridge network, on a machine without Stellar. It returns them as
// the pair to measure within one machine.
func plainBridge(b *testing.B, bed *dockerBed) paths {
	bed.docker("network", "create", meshNetwork)
	return paths{0: bed.meshGuest(b, "client").to(bed.meshGuest(b, "near"))}
}

// swarmOverlay joins two machines into a Swarm with an attachable overlay network. It starts a client on one machine
// and a server on the other, and returns them as the pair to measure across machines.
func swarmOverlay(b *testing.B, beds [2]*dockerBed) paths {
	manager, worker := beds[0], beds[1]
	manager.docker("swarm", "init", "--advertise-addr", "eth0")
	address := manager.docker("info", "-f", "{{.Swarm.NodeAddr}}")
	worker.docker("swarm", "join", "--token", manager.docker("swarm", "join-token", "-q", "worker"), address)
	manager.docker("network", "create", "--driver", "overlay", "--attachable", meshNetwork)
	client, far := manager.meshGuest(b, "client"), worker.meshGuest(b, "far")
	manager.eventually("the overlay carries packets", func() error {
		_, err := manager.daemon.do("exec", "client", "ping", "-c", "1", "-W", "1", far.addr.String())
		return err
	})
	return paths{1: client.to(far)}
}

// meshGuest starts a container in meshNetwork, and returns its namespace and the address that Docker has given it.
func (b *dockerBed) meshGuest(t *testing.B, name string) guest {
	t.Helper()
	b.docker("run", "-d", "--name", name, "--network", meshNetwork, testx.BusyboxName, "sleep", "infinity")
	ns, err := os.Open(fmt.Sprintf("/proc/%s/ns/net", b.docker("inspect", "-f", "{{.State.Pid}}", name)))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = ns.Close() }) // A failed Close loses no data, because the file is read-only.
	addr := b.docker("inspect", "-f", "{{.NetworkSettings.Networks."+meshNetwork+".IPAddress}}", name)
	return guest{&testx.NetNS{Path: ns.Name(), FD: int(ns.Fd())}, netip.MustParseAddr(addr)}
}

// awaitLease returns the address at which other machines reach a container.
func (b *dockerBed) awaitLease(name string) (lease netip.Addr) {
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
