//go:build release

package integration

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/faults"
)

// TestDifferentialSplitSeeds lives through a site and through the services of splitNamesFile, each on ten placements. STELLAR_SEED replaces the seeds.
func TestDifferentialSplitSeeds(t *testing.T) {
	t.Parallel()
	seeds := os.Getenv(faults.EnvSeed)
	if seeds == "" {
		seeds = "1,2,3,4,5,6,7,8,9,10"
	}
	for text := range strings.SplitSeq(seeds, ",") {
		seed, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			t.Fatalf("%s: %v", faults.EnvSeed, err)
		}
		runSplitDifferentials(t, text, splitSetup{seed: seed})
	}
}

// TestDifferentialSplitFastPath takes the same steps with the fast path on one machine, and on both.
func TestDifferentialSplitFastPath(t *testing.T) {
	t.Parallel()
	runSplitDifferentials(t, "one", splitSetup{seed: 1, fastPath: 1})
	runSplitDifferentials(t, "both", splitSetup{seed: 2, fastPath: 2})
}

func runSplitDifferentials(t *testing.T, name string, setup splitSetup) {
	t.Run(name+"/names", func(t *testing.T) {
		t.Parallel()
		splitDifferential(t, setup, splitNamesFile, splitNamesGroups, func(s *splitSide) {
			healthHidesNoName(s)
			redisFormsCluster(s)
			sentinelCountsReplicas(s)
			namesakeStaysApart(s)
		})
	})
	t.Run(name+"/site", func(t *testing.T) {
		t.Parallel()
		splitDifferential(t, setup, splitSiteFile, splitSiteGroups, func(s *splitSide) {
			siteWorks(s, "first")
			siteResolves(s)
			siteIsUpdated(s)
			siteHasVisitors(s)
			siteIsClosed(s)
			siteDiffers(s)
			siteRestarts(s)
		})
	})
}

// siteHasVisitors starts containers that compose's file does not describe, on the proxy's machine.
func siteHasVisitors(s *splitSide) {
	m := s.at("app")
	r := m.must("run --rm --no-deps -T app", psql+"'insert into rows values (1)'")
	m.is("a one-off container's first instruction", strings.TrimSpace(r.stdout), "INSERT 0 1")

	m = s.at("proxy")
	m.is("the first instruction of docker run", m.docker.docker("run", "--rm", "--network", "p_front", testx.BusyboxName, "sh", "-c", fetches("app", "bound")), "second bound")
	m.docker.docker("run", "-d", "--name", "visitor", testx.BusyboxName, "sh", "-c", "echo visitor >/tmp/index.html; exec httpd -f -h /tmp")
	m.docker.docker("network", "connect", "--alias", "guest", "p_front", "visitor")
	m.answers("visitor", fetches("app", "guarded"), "second guarded")
	s.answers("bound", fetches("visitor", "guest"), "visitor visitor")
	m.docker.docker("network", "disconnect", "p_front", "visitor")
	s.answers("bound", fetches("visitor"), "-")
	m.docker.docker("rm", "-f", "visitor")
}

// siteIsClosed tries what must not work, with every address that a program may have learnt.
func siteIsClosed(s *splitSide) {
	db := []string{s.sh("db", "hostname -i"), s.sh("app", resolve("db"))}
	bound := []string{s.sh("bound", "hostname -i"), s.sh("app", resolve("bound")), s.sh("proxy", resolve("bound"))}
	pings := func(hosts ...string) string {
		return "for host in " + strings.Join(hosts, " ") + "; do timeout 1 ping -c1 $host >/dev/null 2>&1 && echo $host & done; wait; echo done"
	}
	s.at("app").is("the app's pings", fmt.Sprint(len(strings.Fields(s.sh("app", pings(append(db, bound...)...))))), "6")
	s.at("proxy").is("the proxy's pings of the database", s.sh("proxy", pings(append(db, "db")...)), "done")
	s.at("db").is("the database's pings of the rest", s.sh("db", pings(append(bound, "bound", hostResolver)...)), "done")
	s.at("guarded").is("pings past a container's own firewall", s.sh("guarded", pings(hostResolver)), "done")
	for _, m := range s.machines {
		m.docker.docker("network", "create", "unrelated")
		for _, network := range []string{"unrelated", "bridge"} {
			out := m.docker.docker("run", "--rm", "--network", network, testx.BusyboxName, "sh", "-c", pings(append(append(db, bound...), "bound", hostResolver)...))
			m.is("pings from the network "+network, out, hostResolver+"\ndone")
		}
	}
}

// siteDiffers proves the rows of the manual's table.
func siteDiffers(s *splitSide) {
	apart := s.apart("app", "bound")
	own := s.sh("bound", "hostname -i")
	s.answers("app", "[ \"$("+resolve("bound")+")\" = "+own+" ]; echo $?", s.listed("the address behind a name", apart, "0", "1"))
	s.answers("app", "echo $(timeout 8 /usr/bin/getent hosts "+own+" | awk '{print $2}')", s.listed("reverse DNS of Docker's address", apart, "p-bound-1.p_front", ""))
	s.answers("proxy", "arping -c1 -w1 -I eth0 "+own+" | grep -ci "+s.sh("bound", "cat /sys/class/net/eth0/address"),
		s.listed("broadcast, multicast and ARP", s.apart("proxy", "bound"), "1", "0"))
	s.at("bound").must("pause bound")
	s.answers("app", "[ -n \"$("+resolve("bound")+")\" ]; echo $?", "0")
	s.at("bound").must("unpause bound")
}

// siteRestarts recreates and reboots. The proxy has resolved the app's name only once.
func siteRestarts(s *splitSide) {
	s.settle()
	s.record("up -d --force-recreate --no-deps cache", s.at("cache"))
	siteWorks(s, "second")

	if m := s.at("app"); len(s.machines) > 1 {
		m.docker.powerOff()
		m.docker.powerOn(s.place["db"] == 0)
	} else {
		m.reboot()
	}
	s.at("firewall").must("restart firewall") // at a boot, Docker may start it before the container whose network it shares
	siteWorks(s, "second")

	s.settle()
	s.everywhere("down")
	s.everywhere("up -d")
	siteWorks(s, "second")
	s.answers("app", psql+"'select count(*) from rows'", "1")
}
