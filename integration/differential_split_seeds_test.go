//go:build release

package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/faults"
)

// TestDifferentialSplitSeeds lives through a site and through the services of splitNamesFile, each with managed networks
// on the fast path and with connected networks. The seed places the services, and selects Docker's version, the machines
// with the fast path, and the machines that connect their networks.
func TestDifferentialSplitSeeds(t *testing.T) {
	t.Parallel()
	seed := faults.Seed(t, "./integration")
	setups := func(seed uint64) []splitSetup {
		return []splitSetup{{name: "managed", seed: seed, fastPath: 2 - int(seed%2)}, connectedSetup(seed)}
	}
	t.Run("names", func(t *testing.T) {
		t.Parallel()
		splitDifferential(t, dockerOfSeed(seed), setups(seed), splitNamesFile, splitNamesGroups, func(s *splitSide) {
			healthHidesNoName(s)
			redisFormsCluster(s)
			sentinelCountsReplicas(s)
			namesakeStaysApart(s)
		})
	})
	t.Run("site", func(t *testing.T) {
		t.Parallel()
		splitDifferential(t, dockerOfSeed(seed+1), setups(seed+1), splitSiteFile, splitSiteGroups, func(s *splitSide) {
			firewallReadsRoutes(s)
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
	m.is("the first instruction of docker run", m.docker("run", "--rm", "--network", "p_front", testx.BusyboxName, "sh", "-c", fetches("app", "bound")), "second bound")
	m.docker("run", "-d", "--name", "visitor", testx.BusyboxName, "sh", "-c", "echo visitor >/tmp/index.html; exec httpd -f -h /tmp")
	m.docker("network", "connect", "--alias", "guest", "p_front", "visitor")
	m.answers("visitor", fetches("app", "guarded"), "second guarded")
	s.answers("bound", fetches("visitor", "guest"), "visitor visitor")
	m.docker("network", "disconnect", "p_front", "visitor")
	s.answers("bound", fetches("visitor"), "-")
	m.docker("rm", "-f", "visitor")
}

// knownAddresses returns the addresses of a service that a program may have learnt: its own, its Stellar address, and
// those that the askers resolve. It returns one list for each machine, with the addresses that mean the service there.
func (s *splitSide) knownAddresses(service string, askers ...string) [][]string {
	own := s.sh(service, "hostname -i")
	all := []string{own}
	if len(s.machines) > 1 {
		all = append(all, s.stellarAddress(service))
	}
	for _, asker := range askers {
		all = append(all, s.sh(asker, resolve(service)))
	}
	lists := make([][]string, len(s.machines))
	for i := range lists {
		lists[i] = slices.DeleteFunc(slices.Clone(all), func(address string) bool { return address == own && !s.dockerAddressWorks(service, i) })
	}
	return lists
}

// siteIsClosed tries what must not work, with every address that a program may have learnt.
func siteIsClosed(s *splitSide) {
	db, bound := s.knownAddresses("db", "app"), s.knownAddresses("bound", "app", "proxy")
	pings := func(hosts ...string) string {
		return "for host in " + strings.Join(hosts, " ") + "; do timeout 1 ping -c1 $host >/dev/null 2>&1 && echo $host & done; wait; echo done"
	}
	both := slices.Concat(db[s.place["app"]], bound[s.place["app"]])
	s.at("app").is("the app's pings", fmt.Sprint(len(strings.Fields(s.sh("app", pings(both...))))), fmt.Sprint(len(both)+1))
	s.at("proxy").is("the proxy's pings of the database", s.sh("proxy", pings(append(db[s.place["proxy"]], "db")...)), "done")
	s.at("db").is("the database's pings of the rest", s.sh("db", pings(append(bound[s.place["db"]], "bound", hostResolver)...)), "done")
	s.at("guarded").is("pings past a container's own firewall", s.sh("guarded", pings(hostResolver)), "done")
	for i, m := range s.machines {
		m.docker("network", "create", "unrelated")
		for _, network := range []string{"unrelated", "bridge"} {
			out := m.docker("run", "--rm", "--network", network, testx.BusyboxName, "sh", "-c", pings(append(slices.Concat(db[i], bound[i]), "bound", hostResolver)...))
			m.is("pings from the network "+network, out, hostResolver+"\ndone")
		}
	}
}

// siteDiffers proves the rows of the manual's table.
func siteDiffers(s *splitSide) {
	apart := s.apart("app", "bound")
	own := s.sh("bound", "hostname -i")
	s.answers("app", "[ \"$("+resolve("bound")+")\" = "+own+" ]; echo $?", s.listed("the address behind a name", apart, "0", "1"))
	reverse := "echo $(timeout 8 /usr/bin/getent hosts " + own + " | awk '{print $2}')"
	if s.isConnected("bound") {
		s.answersAtDockerAddress("app", "bound", reverse, "p-bound-1.p_front")
	} else {
		s.answers("app", reverse, s.listed("reverse DNS of Docker's address", apart, "p-bound-1.p_front", ""))
	}
	// Docker 26 derives a MAC address from the IP address. So a container on the proxy's machine that has the same Docker
	// address could not be told from the service.
	target := own
	if !s.dockerAddressWorks("bound", s.place["proxy"]) {
		target = s.stellarAddress("bound")
	}
	macs := s.sh("bound", "cd /sys/class/net; printf ' -e %s' $(cat eth0/address ethstellar0/address)")
	s.answers("proxy", "for link in eth0 ethstellar0; do arping -c1 -w1 -I $link "+target+"; done | grep -ci "+macs,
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

	m := s.at("app")
	if len(s.machines) > 1 {
		m.powerOff()
		m.powerOnWithDocker(s.place["db"] == 0)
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
