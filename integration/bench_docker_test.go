//go:build release

package integration

import (
	"fmt"
	"net/netip"
	"strconv"
	"testing"
	"time"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/testx"
)

// benchDocker compares containers on Docker's bridges with those that have a second interface, and with plain Docker on a third machine.
func benchDocker(b *testing.B, t *table) {
	in := newInternet(b)
	site := in.newSite(10)
	var beds []*dockerBed
	for i := range 3 {
		beds = append(beds, in.newDockerBed(nodeOptions{}, func(m *machine) *machine { return m.atSite(site, 11+i) }))
	}
	first, second, plain := beds[0], beds[1], beds[2]
	first.startAgent()
	first.cli("cluster", "init", "--network", "auto")
	first.awaitReady()
	second.startAgent()
	second.machine.joinAt(first.machine, "192.168.1.11")
	dockerThroughput(b, t, first, second)
	dockerUp(b, t, first, plain)
	dockerLookups(b, t, first, plain)
}

// dockerThroughput measures TCP over an unlimited link, so that the CPU is the limit.
func dockerThroughput(b *testing.B, t *table, from, to *dockerBed) {
	from.cli("network", "create", "mesh", "--docker")
	from.cli("network", "create", "labelled")
	var sides []func() float64
	for _, flags := range [][]string{{"--name=second", "--network=own", "--label=stellar.io/network=labelled"}, {"--name=bridged", "--network=mesh"}} {
		name := flags[0][len("--name="):]
		enter := func(bed *dockerBed) []string {
			_, _ = bed.daemon.do("network", "create", "own") // it exists in the second round
			bed.eventually("Docker has the network", func() error { _, err := bed.daemon.do("network", "inspect", "mesh"); return err })
			bed.docker(append(append([]string{"run", "-d"}, flags...), testx.BusyboxName, "sleep", "infinity")...)
			bed.gets(name, nil)
			return []string{"nsenter", "-t", bed.docker("inspect", "-f", "{{.State.Pid}}", name), "-n"}
		}
		hears(b, to.host, enter(to)...)
		w := way{from.host, enter(from), to.endpointsOf(name)[0].Address.String()}
		sides = append(sides, func() float64 { return w.gbits(b) })
	}
	out := alternate("TCP between Docker's containers", scaled(3*iperfPairs), sides...)
	t.spread("TCP between two machines, by a second interface", "Gbit/s", out[0])
	t.spread("TCP between two machines, on Docker's bridges", "Gbit/s", out[1])
	t.pairs("TCP, Docker's bridges / second interface", out[1], out[0])
}

// dockerLookups measures how long a container waits for the address of another on its bridge, with a new socket for each query as in libc.
func dockerLookups(b *testing.B, t *table, with, without *dockerBed) {
	without.docker("network", "create", "mesh")
	var sides []func() float64
	for _, bed := range []*dockerBed{with, without} {
		for _, name := range []string{"peer", "client"} {
			bed.docker("run", "-d", "--name", name, "--network", "mesh", testx.BusyboxName, "sleep", "infinity")
		}
		pid, err := strconv.Atoi(bed.docker("inspect", "-f", "{{.State.Pid}}", "client"))
		if err != nil {
			b.Fatal(err)
		}
		want := bed.docker("inspect", "-f", "{{.NetworkSettings.Networks.mesh.IPAddress}}", "peer")
		sides = append(sides, func() float64 {
			var took samples
			inside(b, pid, func() error {
				for range 200 {
					start := time.Now()
					reply, err := dns.Exchange(new(dns.Msg).SetQuestion("peer.", dns.TypeA), "127.0.0.11:53")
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
	t.pairs("a name that Docker answers, Stellar / plain Docker", out[0], out[1])
}
