//go:build release

package integration

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"stellar.io/stellar/internal/testx/faults"
)

// TestNamesakes sets up two Docker hosts apart, each with its own Traefik and with names from the same small pools. It
// records what each name and each host name reaches under plain Docker. It then connects both hosts, and switches both
// Traefiks to discovery. Every request must reach the same containers behind the same logins, also while a container
// restarts and while the other machine is off. With an odd seed, both Traefiks have a custom default rule.
func TestNamesakes(t *testing.T) {
	t.Parallel()
	seed := faults.Seed(t, "./integration")
	r := rand.New(rand.NewPCG(seed, 0))
	g := generateNamesakeHosts(r, seed%2 == 1)
	defer func() {
		if t.Failed() {
			t.Log(g)
		}
	}()
	connectsFirst, goesOff := r.IntN(2), r.IntN(2)
	remains := 1 - goesOff
	// The first container restarts once more while the other machine is off.
	restarts := []namesakeRestart{
		{remains, g.hosts[remains].panel},
		{goesOff, g.hosts[goesOff].definesAuth},
		{remains, drawOne(r, g.hosts[remains].containers[1:]...)},
	}

	b := newNamesakeCluster(t, g)
	o := b.recordOracle(restarts)

	b.formCluster()
	b.during("while the networks are connected", o.beforeSwitch().uninterrupted(), func() {
		b.machines[connectsFirst].stellarDocker("connect", "proxy", "--yes")
		b.machines[1-connectsFirst].stellarDocker("connect", "proxy", "--yes")
	})
	b.await("after the connect", o.beforeSwitch().uninterrupted())

	atTraefik := o.allRunning().where(func(r namesakeRequest, _ wantedReach) bool { return r.client == nil })
	b.during("during the switch to discovery", atTraefik, b.switchToDiscovery)
	b.await("until the other host's routes have arrived", atTraefik)
	b.await("after the switch to discovery", o.allRunning())
	server := b.machines[0]
	b.checkDashboards()
	b.checkNamesDependencies(server.output(server.command("/", binary, "check")))
	server.publicListHasRoutersOf("traefik")

	for _, restart := range restarts {
		b.stopAndStart(o, restart)
		b.restart(o, restart, o.aroundRestart(restart.container))
	}
	b.await("after the restarts", o.allRunning())

	alone := o.allRunning().whileOff(goesOff)
	own := alone.where(func(_ namesakeRequest, w wantedReach) bool { return !w.remote }).uninterrupted()
	b.during(fmt.Sprintf("while %s goes off", g.hosts[goesOff].name), own, func() {
		b.machines[goesOff].powerOff()
		b.machines[remains].awaitPeerUnreachable()
	})
	b.await("while the other machine is off", own)
	b.restart(o, restarts[0], o.aroundRestart(restarts[0].container).whileOff(goesOff))
	b.await("after a restart while the other machine is off", alone)
}

// namesakeRestart names a container that the test stops and restarts.
type namesakeRestart struct {
	host      int
	container *namesakeContainer
}

// recordOracle records plain Docker with all containers running, and with each of the given containers stopped.
func (b *namesakeCluster) recordOracle(restarts []namesakeRestart) *namesakeOracle {
	o := &namesakeOracle{namesakeHosts: b.namesakeHosts, running: plainRecord{}, stopped: map[*namesakeContainer]plainRecord{}}
	for host := range b.hosts {
		maps.Copy(o.running, b.recordPlain(host, nil))
	}
	if err := o.checkMeaningful(); err != nil {
		b.t.Fatalf("the record of plain Docker proves too little:\n%v", err)
	}
	for _, restart := range restarts {
		m, c := b.machines[restart.host], restart.container
		m.docker("stop", c.name())
		record := maps.Clone(o.running)
		maps.DeleteFunc(record, func(r namesakeRequest, _ reachResult) bool { return r.host == restart.host })
		maps.Copy(record, b.recordPlain(restart.host, c))
		o.stopped[c] = record
		m.docker("start", c.name())
		m.readPIDs()

		asBefore := wantedReaches{}
		for r, result := range o.running {
			if r.host == restart.host && (!result.equal(record[r]) || result.reaches(c)) {
				asBefore[r] = wantedReach{allowed: result.union(record[r]), settled: []reachResult{result}}
			}
		}
		b.await("under plain Docker, after the start of "+c.id, asBefore)
	}
	return o
}

// stopAndStart checks all requests while a container is stopped, and polls those that depend on it meanwhile.
func (b *namesakeCluster) stopAndStart(o *namesakeOracle, restart namesakeRestart) {
	m, c := b.machines[restart.host], restart.container
	depends := func(r namesakeRequest, _ wantedReach) bool { return o.dependsOn(r, c) }
	stopped, started := o.whileStopped(c), o.aroundRestart(c).where(depends)
	b.during("while "+c.id+" stops", stopped.where(depends), func() { m.docker("stop", c.name()) })
	b.await("until the stop of "+c.id+" is known", stopped.where(depends))
	b.await("while "+c.id+" is stopped", stopped)
	b.during("while "+c.id+" starts", started, func() { m.docker("start", c.name()) })
	b.await("after the start of "+c.id, started)
	m.readPIDs()
}

// restart polls the requests that depend on a container, from its `docker restart` until they work again.
func (b *namesakeCluster) restart(o *namesakeOracle, restart namesakeRestart, want wantedReaches) {
	m, c := b.machines[restart.host], restart.container
	want = want.where(func(r namesakeRequest, _ wantedReach) bool { return o.dependsOn(r, c) })
	b.during("while "+c.id+" restarts", want, func() { m.docker("restart", c.name()) })
	b.await("after the restart of "+c.id, want)
	m.readPIDs()
}
