//go:build release

package integration

import (
	"fmt"
	"net/netip"
	"strconv"
	"testing"
	"time"

	"github.com/miekg/dns"
)

// dockerMachines are the machines of one version of Docker. They share one unlimited link, so that the CPU is the limit.
type dockerMachines struct {
	stellar, fast [2]*dockerBed // two clusters: without and with the fast path
	swarm         [2]*dockerBed // without an agent
	plain         *dockerBed    // without an agent
}

// benchDocker compares Docker's containers in a network of Stellar with those on Swarm's overlay and on a plain bridge.
func benchDocker(b *testing.B, t *table) {
	for _, version := range []struct{ name, packages string }{{"Docker 26", debianDocker}, {"Docker 28", newDocker}} {
		// Each version has a benchmark of its own, whose machines end before the next starts.
		b.Run(version.packages, func(b *testing.B) {
			b.ReportMetric(0, "ns/op") // the table has the figures
			m := startDockerMachines(b, version.packages)
			dockerTraffic(b, t, version.name, m)
			began := len(t.Rows)
			dockerUp(b, t, m.stellar[0], m.plain)
			dockerLookups(b, t, m.stellar[0], m.plain)
			t.prefixRows(began, version.name+", ")
		})
	}
}

func startDockerMachines(b *testing.B, packages string) (m dockerMachines) {
	in := newInternet(b)
	site, host := in.newSite(10), 10
	// A real switch costs the machines nothing, so this one tracks no connections.
	site.router.Run(b, "sysctl", "-qew", "net.bridge.bridge-nf-call-iptables=0")
	add := func(config string) *dockerBed {
		host++
		return in.newDockerBedOf(newDockerdOf(b, packages), nodeOptions{config: config}, func(m *machine) *machine { return m.atSite(site, host) })
	}
	cluster := func(config string) [2]*dockerBed {
		first := add(config)
		address := fmt.Sprintf("%s.%d", site.prefix, host)
		second := add(config)
		first.initCluster()
		second.startAgent()
		second.machine.joinAt(first.machine, address)
		return [2]*dockerBed{first, second}
	}
	return dockerMachines{stellar: cluster(""), fast: cluster(fastPathConfig), swarm: [2]*dockerBed{add(""), add("")}, plain: add("")}
}

// dockerLookups measures how long a container waits for the address of another on its bridge, with a new socket for each query as in libc.
// It uses the containers of dockerTraffic.
func dockerLookups(b *testing.B, t *table, with, without *dockerBed) {
	var sides []func() float64
	for _, bed := range []*dockerBed{with, without} {
		pid, err := strconv.Atoi(bed.docker("inspect", "-f", "{{.State.Pid}}", "client"))
		if err != nil {
			b.Fatal(err)
		}
		want := bed.docker("inspect", "-f", "{{.NetworkSettings.Networks.mesh.IPAddress}}", "near")
		sides = append(sides, func() float64 {
			var took samples
			inside(b, pid, func() error {
				for range 200 {
					start := time.Now()
					reply, err := dns.Exchange(new(dns.Msg).SetQuestion("near.", dns.TypeA), "127.0.0.11:53")
					if took.add(time.Since(start)); err != nil || len(reply.Answer) != 1 || netip.MustParseAddr(dns.Field(reply.Answer[0], 1)).String() != want {
						return fmt.Errorf("got %v: %w", reply, err)
					}
				}
				return nil
			})
			return took.quantile(0.5)
		})
	}
	out := alternate("a name that Docker answers", scaled(21), sides...)
	t.spread("a name that Docker answers", "ms", out[0])
	t.spread("a name that Docker answers, without Stellar", "ms", out[1])
	t.ratio("a name that Docker answers, Stellar / plain Docker", out[0], out[1])
}
