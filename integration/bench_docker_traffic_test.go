//go:build release

package integration

import (
	"fmt"
	"net/netip"
	"os"
	"slices"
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
)

// dockerRounds is the number of rounds per measurement. It is higher than the usual flowRounds because the README
// publishes these results.
const dockerRounds = 31

// These Docker networks connect the benchmark's containers. Every machine has meshNetwork. Stellar's machines without
// the fast path also have a connected network, and the first of them has a network that Stellar does not touch.
const meshNetwork, connectedNetwork, unrelatedNetwork = "mesh", "connected", "unrelated"

// dockerSides holds the setups whose traffic is compared. Both arrays are indexed like paths.
type dockerSides struct {
	ordinary [2][]side // on Stellar's machines without the fast path
	fast     side
	baseline [2]side // on machines without Stellar
}

// startSides starts the containers of all setups. The baseline is a plain bridge within one machine, and Swarm's overlay
// between two machines. The baselines run on separate machines, so that Stellar's rules cannot slow them down.
func (m dockerMachines) startSides(b *testing.B) dockerSides {
	managed := side{sideStellar, stellarMesh(b, m.stellar)}
	return dockerSides{
		ordinary: [2][]side{
			{managed, {sideUnrelated, plainBridge(b, m.stellar[0], unrelatedNetwork, "unrelated-")}},
			{managed, {sideConnected, connectedBridges(b, m.stellar)}},
		},
		fast:     side{sideStellarFast, stellarMesh(b, m.fast)},
		baseline: [2]side{{sidePlainDocker, plainBridge(b, m.plain, meshNetwork, "")}, {sideSwarm, swarmOverlay(b, m.swarm)}},
	}
}

// measure adds the rows of all four measures on both paths. The caller must have applied the setting.
func (s dockerSides) measure(b *testing.B, t *table, setting hostSetting) {
	for path, baseline := range s.baseline {
		compared := slices.Clone(s.ordinary[path])
		if setting.fastPath {
			compared = append(compared, s.fast)
		}
		for _, measure := range []flowMeasure{smallPackets, tcpStream, roundTrips, connections} {
			results := measureSides(b, t, setting.rowPrefix, dockerRounds, measure, path, append(compared, baseline))
			for _, own := range compared {
				results.ratio(own.name, baseline.name)
			}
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
	client, near, far := beds[0].startGuest(b, meshNetwork, "client"), beds[0].startGuest(b, meshNetwork, "near"), beds[1].startGuest(b, meshNetwork, "far")
	beds[0].awaitLease("client")
	beds[0].awaitLease("near")
	far.addr = beds[1].awaitLease("far")
	beds[0].takes("direct", beds[1].node)
	beds[1].takes("direct", beds[0].node)
	return paths{client.to(near), client.to(far)}
}

// connectedBridges starts a client and a server in ordinary Docker networks of two machines, and then connects these
// networks. It returns the containers as the pair to measure across machines.
func connectedBridges(b *testing.B, beds [2]*dockerBed) paths {
	var guests [2]guest
	for i, name := range []string{"connected-client", "connected-far"} {
		beds[i].docker("network", "create", connectedNetwork)
		guests[i] = beds[i].startGuest(b, connectedNetwork, name)
		beds[i].mustStellarDocker("connect", connectedNetwork)
		guests[i].addr = beds[i].awaitLease(name)
	}
	beds[0].awaitPing("connected-client", guests[1].addr)
	return paths{1: guests[0].to(guests[1])}
}

// plainBridge starts a client and a server, whose names begin with prefix, in a new Docker bridge network. It returns
// them as the pair to measure within one machine.
func plainBridge(b *testing.B, bed *dockerBed, network, prefix string) paths {
	bed.docker("network", "create", network)
	return paths{0: bed.startGuest(b, network, prefix+"client").to(bed.startGuest(b, network, prefix+"near"))}
}

// swarmOverlay joins two machines into a Swarm with an attachable overlay network. It starts a client on one machine
// and a server on the other, and returns them as the pair to measure across machines.
func swarmOverlay(b *testing.B, beds [2]*dockerBed) paths {
	manager, worker := beds[0], beds[1]
	manager.docker("swarm", "init", "--advertise-addr", "eth0")
	address := manager.docker("info", "-f", "{{.Swarm.NodeAddr}}")
	worker.docker("swarm", "join", "--token", manager.docker("swarm", "join-token", "-q", "worker"), address)
	manager.docker("network", "create", "--driver", "overlay", "--attachable", meshNetwork)
	client, far := manager.startGuest(b, meshNetwork, "client"), worker.startGuest(b, meshNetwork, "far")
	manager.awaitPing("client", far.addr)
	return paths{1: client.to(far)}
}

// awaitPing waits until a container reaches an address.
func (b *dockerBed) awaitPing(name string, addr netip.Addr) {
	b.t.Helper()
	b.eventually(fmt.Sprint(name, " reaches ", addr), func() error {
		_, err := b.daemon.do("exec", name, "ping", "-c", "1", "-W", "1", addr.String())
		return err
	})
}

// startGuest starts a container in a Docker network, and returns its namespace and the address that Docker has given it.
func (b *dockerBed) startGuest(t *testing.B, network, name string) guest {
	t.Helper()
	b.docker("run", "-d", "--name", name, "--network", network, testx.BusyboxName, "sleep", "infinity")
	ns, err := os.Open(fmt.Sprintf("/proc/%s/ns/net", b.docker("inspect", "-f", "{{.State.Pid}}", name)))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = ns.Close() }) // A failed Close loses no data, because the file is read-only.
	addr := b.docker("inspect", "-f", "{{.NetworkSettings.Networks."+network+".IPAddress}}", name)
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
