//go:build release

package integration

import (
	"fmt"
	"net/netip"
	"os"
	"testing"
)

// dockerMachines are the machines of one version of Docker. They share one unlimited link, so that the CPU is the limit.
type dockerMachines struct {
	stellar, fast [2]*node // two clusters: without and with the fast path
	swarm         [2]*node // without an agent
	plain         *node    // without an agent
	twin          *node    // without an agent, but with as many networks and containers as stellar[0]
	device        guest    // a host without Docker and without rules
}

// dockerVersions lists the measured versions of Docker, each with the host settings under which its traffic is measured.
var dockerVersions = []struct {
	name, packages string
	settings       []hostSetting
}{
	{"Docker 26", debianDocker, []hostSetting{withBridgeFilter, withoutBridgeFilter, withManyNetworks}},
	{"Docker 28", newDocker, []hostSetting{withBridgeFilter, withoutBridgeFilter}},
}

// benchDocker compares Docker's containers on Stellar's machines with those on Swarm's overlay, and on a plain bridge.
func benchDocker(b *testing.B, t *table) {
	for _, version := range dockerVersions {
		// Each version has a benchmark of its own, whose machines end before the next starts.
		b.Run(version.packages, func(b *testing.B) {
			b.ReportMetric(0, "ns/op") // the table has the figures
			m := startDockerMachines(b, version.packages)
			sides := m.startSides(b)
			began := len(t.Rows)
			dockerUp(b, t, m.stellar[0], m.plain)
			for _, setting := range version.settings {
				setting.apply(b, m)
				sides.measure(b, t, setting)
			}
			t.prefixRows(began, version.name+", ")
		})
	}
}

// BenchmarkDockerTraffic measures only the traffic of section Docker, for tuning, and checks no floor. A pattern such as
// DockerTraffic/^docker$/^filtered$ selects one version of Docker and one host setting.
func BenchmarkDockerTraffic(b *testing.B) {
	for _, version := range dockerVersions {
		b.Run(version.packages, func(b *testing.B) {
			m := startDockerMachines(b, version.packages)
			sides := m.startSides(b)
			for _, setting := range version.settings {
				b.Run(setting.name, func(b *testing.B) {
					var t table
					setting.apply(b, m)
					sides.measure(b, &t, setting)
					if err := t.write(os.Stdout); err != nil {
						b.Error(err)
					}
				})
			}
		})
	}
}

func startDockerMachines(b *testing.B, packages string) (m dockerMachines) {
	in := newLab(b)
	site, host := in.newSite(10), 10
	// A real switch costs the machines nothing, so this one tracks no connections.
	site.router.Run(b, "sysctl", "-qew", "net.bridge.bridge-nf-call-iptables=0")
	add := func(config string) *node {
		host++
		return in.newNode(nodeOptions{docker: packages, config: config}).atSite(site, host)
	}
	cluster := func(config string) [2]*node {
		first := add(config)
		address := fmt.Sprintf("%s.%d", site.prefix, host)
		second := add(config)
		first.initCluster()
		second.startAgent()
		second.joinAt(first, address)
		return [2]*node{first, second}
	}
	return dockerMachines{
		stellar: cluster(""),
		fast:    cluster(fastPathConfig),
		swarm:   [2]*node{add(""), add("")},
		plain:   add(""),
		twin:    add(""),
		device:  guest{site.newDevice(100), netip.MustParseAddr(site.prefix + ".100")},
	}
}
