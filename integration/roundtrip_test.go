package integration

import (
	"errors"
	"slices"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// TestRoundTrip runs one seed of TestRoundTripSeeds and of TestRoundTripConnected.
func TestRoundTrip(t *testing.T) {
	t.Parallel()
	roundTrip(t, 1)
	t.Run(newDocker+"/connect", func(t *testing.T) {
		t.Parallel()
		connectedRoundTrip(t, 1, newDocker)
	})
}

// roundTrip generates a Docker host from the seed, and runs two subtests for each Docker version:
//   - "compare" migrates the host to Stellar and back, and looks for unexpected changes.
//   - "kill" interrupts each step of `stellar docker revert` by killing a process.
func roundTrip(t *testing.T, seed uint64) {
	for _, packages := range []string{debianDocker, newDocker} {
		t.Run(packages+"/compare", func(t *testing.T) {
			t.Parallel()
			trip := newHomelabTrip(t, generateHomelab(seed, packages == newDocker))
			trip.moveIn()
			trip.revert()
			trip.moveOut()
		})
		t.Run(packages+"/kill", func(t *testing.T) {
			t.Parallel()
			killAtEachStep(t, generateHomelab(seed, packages == newDocker))
		})
	}
}

// homelabTrip is a generated homelab running on a test machine. It keeps snapshots of the host's settings and behavior
// from before Stellar was started.
type homelabTrip struct {
	*homelab
	*node
	settingsBefore, behaviorBefore hostRecord
}

// newHomelabTrip starts a generated Docker host, without Stellar.
func newHomelabTrip(t *testing.T, l *homelab) *homelabTrip {
	h := &homelabTrip{homelab: l, node: l.newHost(t, func(*dockerd) {})}
	h.populate()
	return h
}

// populate creates the generated networks and containers with plain Docker. It then takes a snapshot of the host's
// settings and behavior for later comparisons.
func (h *homelabTrip) populate() {
	h.trustDockerRange()
	for _, n := range h.homelab.networks[:labEdge+1] {
		h.docker(slices.Concat([]string{"network", "create"}, n.flags, []string{n.name})...)
	}
	// Restart dockerd in half of the runs, to cover both forms of its API output. Only a restarted dockerd reports the
	// gateway of a user-configured subnet.
	if h.oneIn(2) {
		h.daemon.stop(syscall.SIGTERM)
		h.daemon.start(h.node)
	}
	for _, p := range h.projects {
		h.t.Logf("project %s, %s:\n%s", p.name, p.state, strings.TrimPrefix(p.file(), composeServer))
		p.dir = h.project(p.name, p.file())
		if p.state == "created" {
			p.dir.plain("create")
		} else {
			p.dir.plain("up", "-d", "--wait")
		}
	}
	for _, name := range []string{"by-hand", "frozen"} {
		h.docker("run", "-d", "--name", name, "--stop-signal", "KILL", "--network", h.homelab.networks[labProxy].name, "-v", "/data",
			testx.BusyboxName, "sh", "-c", "echo "+name+" >/tmp/index.html; exec httpd -f -h /tmp")
	}
	for _, server := range h.boundServers {
		h.docker(server.runArguments(h.homelab.networks[labProxy].name)...)
	}
	for name := range strings.FieldsSeq(h.docker("ps", "--format", "{{.Names}}")) {
		h.docker("exec", name, "sh", "-c", "echo "+name+" | tee /mark /data/mark")
	}
	h.docker("pause", "frozen")
	h.projects[2].dir.plain("stop")
	h.eventuallyAfter(2*recordingTime, "two recordings of plain Docker agree", func() error {
		earlier := h.behaviorBefore
		h.behaviorBefore = h.recordBehavior()
		return unlisted(h.t, earlier, h.behaviorBefore)
	})
	web := h.projects[0].name + "-web"
	if h.behaviorBefore["container by-hand reaches:"+web+"-1"] != web || h.behaviorBefore["container by-hand reaches:host"] != "host" {
		h.t.Fatalf("the recording misses a connection: %v", h.behaviorBefore)
	}
	h.settingsBefore = h.recordSettings()
}

// moveIn runs `stellar compose up -d` in each running project, first as a dry run and then for real, without a terminal.
// That must connect the projects' networks, and change nothing that Docker reports.
func (h *homelabTrip) moveIn() {
	h.initCluster()
	for _, i := range h.rand.Perm(2) {
		p := h.projects[i]
		networks := h.cli("network", "ls", "-o", "name")
		prediction := p.dir.unattended("stellar compose up -d --dry-run")
		if prediction.code != 0 || networks != h.cli("network", "ls", "-o", "name") {
			h.t.Fatalf("the dry run has failed, or has changed Stellar's networks: %v", prediction)
		}
		up := p.dir.unattended("stellar compose up -d")
		wantOutput(h.t, up, 0, "is connected in place")
		h.checkTrustWarnings(p, prediction.stderr)
		h.checkTrustWarnings(p, up.stderr)
	}
	h.wantStellarInterfaces(h.networksInUse())
	h.compare("after the move into Stellar")
	h.checkClosedToLAN(h.endpointsOf("by-hand")[0]) // This call also checks that `stellar check` has no findings.
}

func (b *node) initCluster() {
	b.t.Helper()
	b.startAgent()
	b.cli("cluster", "init", "--network", "auto")
	b.awaitReady()
}

func (b *node) awaitHealthChecks() {
	b.eventually("each health check has a result", func() error {
		if names := b.docker("ps", "--filter", "health=starting", "--format", "{{.Names}}"); names != "" {
			return errors.New(names)
		}
		return nil
	})
}

// moveOut removes Stellar from the machine, after `stellar docker revert`. Each project must then work with plain
// `docker compose`, and the host may differ from its original state only by the allowances.
func (h *homelabTrip) moveOut(allowances ...allowance) {
	h.wantStellarInterfaces(nil)
	h.purge()
	h.compare("after the removal of Stellar", allowances...)
	h.projects[2].dir.plain("start")
	for _, p := range slices.Backward(h.projects) {
		if r := p.dir.plain("up", "-d"); strings.Contains(r.stderr, "not created") {
			h.t.Errorf("compose does not recognize a network: %v", r)
		}
		for _, s := range p.services {
			name := p.name + "-" + s.name + "-1"
			if p.state != "created" && h.docker("exec", name, "cat", "/data/mark") != name {
				h.t.Errorf("%s has lost its data", name)
			}
		}
	}
}

// revert runs `stellar docker revert`, which must succeed.
func (b *node) revert(flags ...string) composeResult {
	b.t.Helper()
	return b.mustStellarDocker("revert", flags...)
}

// purge stops the agent and removes Stellar from the node, imitating the package's removal scripts. TestInstall tests
// the real scripts.
func (n *node) purge() {
	n.t.Helper()
	if err := n.stopAgent(syscall.SIGTERM); err != nil {
		n.t.Fatal(err)
	}
	n.killDNS()
	n.host.Run(n.t, binary, slices.Concat([]string{"agent", "cleanup", "--yes", "--data-dir", n.dir + "/data", "--run-dir", n.dir + "/run"}, n.flags)...)
}

// compare checks the host's current settings and behavior against the snapshots from before Stellar. Any difference
// without an allowance fails the test.
func (h *homelabTrip) compare(when string, allowances ...allowance) {
	h.t.Helper()
	h.awaitHealthChecks()
	if err := unlisted(h.t, h.settingsBefore, h.recordSettings(), allowances...); err != nil {
		h.t.Errorf("%s: %v", when, err)
	}
	h.eventuallyAfter(recordingTime, when, func() error {
		return unlisted(h.t, h.behaviorBefore, h.recordBehavior(), allowances...)
	})
}
