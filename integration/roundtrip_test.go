package integration

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// TestRoundTrip runs one seed of TestRoundTripSeeds.
func TestRoundTrip(t *testing.T) {
	t.Parallel()
	roundTrip(t, 1)
}

// roundTrip generates a Docker host from the seed, and runs two subtests for each Docker version:
//   - "compare" migrates the host to Stellar and back, and looks for unexpected changes.
//   - "kill" interrupts each step of a network's migration by killing a process.
func roundTrip(t *testing.T, seed uint64) {
	for _, packages := range []string{debianDocker, newDocker} {
		t.Run(packages+"/compare", func(t *testing.T) {
			t.Parallel()
			l := generateHomelab(seed, packages == newDocker)
			trip := &homelabTrip{homelab: l, dockerBed: l.newHost(t, func(*dockerd) {})}
			trip.populate()
			trip.moveIn()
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
	*dockerBed
	settingsBefore, behaviorBefore hostRecord
}

// populate creates the generated networks and containers with plain Docker. It then takes a snapshot of the host's
// settings and behavior for later comparisons.
func (h *homelabTrip) populate() {
	h.trustDockerRange()
	for _, n := range h.homelab.networks[:2] {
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
		if p.dir = h.project(p.name, p.file()); p.state == "created" {
			p.dir.plain("create")
		} else {
			p.dir.plain("up", "-d", "--wait")
		}
	}
	for _, name := range []string{"by-hand", "frozen"} {
		h.docker("run", "-d", "--name", name, "--stop-signal", "KILL", "--network", h.homelab.networks[0].name, "-v", "/data",
			testx.BusyboxName, "sh", "-c", "echo "+name+" >/tmp/index.html; exec httpd -f -h /tmp")
	}
	for name := range strings.FieldsSeq(h.docker("ps", "--format", "{{.Names}}")) {
		h.docker("exec", name, "sh", "-c", "echo "+name+" | tee /mark /data/mark")
	}
	h.docker("pause", "frozen")
	h.projects[2].dir.plain("stop")
	h.eventually("two recordings of plain Docker agree", func() error {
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

// moveIn runs `stellar compose up -d` in each running project, first as a dry run and then for real. It checks that the
// host changes only in the documented ways.
func (h *homelabTrip) moveIn() {
	h.initCluster()
	for _, i := range h.rand.Perm(2) {
		p := h.projects[i]
		before, networks := h.recordSettings(), h.cli("network", "ls", "-o", "name")
		prediction := p.dir.compose("up", "-d", "--dry-run").stderr
		if err := unlisted(h.t, before, h.recordSettings()); err != nil || networks != h.cli("network", "ls", "-o", "name") {
			h.t.Fatalf("the dry run has changed Stellar's networks or Docker: %v", err)
		}
		up := p.dir.compose("up", "-d")
		h.t.Logf("stellar compose up -d in %s: %v", p.name, up)
		// Expect warnings only if a network gets converted. The previous project may have converted all networks
		// already.
		if strings.Contains(prediction, "would get new addresses") {
			h.checkTrustWarnings(prediction)
			h.checkTrustWarnings(up.stderr)
		}
		h.awaitHealthChecks()
		h.checkPrediction(prediction, before, h.recordSettings())
	}
	h.extendFirewall()
	var allowances []allowance
	now := h.recordSettings()
	for _, n := range h.homelab.networks {
		want := !n.staysPlain && n.owner != h.projects[2]
		if managed := now["network "+n.name+" Labels.stellar.io/network"] != ""; managed != want {
			h.t.Errorf("network %s is managed: %t, want %t", n.name, managed, want)
		}
		if want {
			allowances = append(allowances, managedAllowances(n.name)...)
		}
	}
	h.compare("after the move into Stellar", allowances...)
	h.projects[0].dir.compose("up", "-d")
	if err := unlisted(h.t, now, h.recordSettings(), placeholderAllowance); err != nil {
		h.t.Errorf("a second up: %v", err)
	}
	h.checkClosedToLAN() // This call also checks that `stellar check` has no findings.
}

func (b *dockerBed) initCluster() {
	b.t.Helper()
	b.startAgent()
	b.cli("cluster", "init", "--network", "auto")
	b.awaitReady()
}

func (b *dockerBed) awaitHealthChecks() {
	b.eventually("each health check has a result", func() error {
		if names := b.docker("ps", "--filter", "health=starting", "--format", "{{.Names}}"); names != "" {
			return errors.New(names)
		}
		return nil
	})
}

// checkPrediction compares a dry run with the real run. The dry run's output must list exactly the containers that were
// later restarted.
func (h *homelabTrip) checkPrediction(output string, before, after hostRecord) {
	var predicted []string
	for line := range strings.Lines(output) {
		if _, names, found := strings.Cut(line, "which restarts "); found {
			predicted = append(predicted, strings.Split(strings.TrimSuffix(names, ".\n"), ", ")...)
		}
	}
	// Compose's own dry run prints a "Stopped" line for each container that compose would restart.
	for _, stopped := range regexp.MustCompile(`Container (\S+) +Stopped`).FindAllStringSubmatch(output, -1) {
		predicted = append(predicted, stopped[1])
		if _, rest, found := strings.Cut(output, "If compose restarts "+stopped[1]+", its sidecar "); found {
			predicted = append(predicted, strings.Fields(rest)[0])
		}
	}
	for path, started := range before {
		container, found := strings.CutSuffix(path, " State.StartedAt")
		recreated := before[container+" Id"] != after[container+" Id"]
		if restarted := started != after[path]; found && !recreated && restarted != slices.Contains(predicted, strings.TrimPrefix(container, "container ")) {
			h.t.Errorf("%s has restarted: %t, but the dry run said:\n%s", container, restarted, output)
		}
	}
}

// moveOut restores the original Docker networks with `stellar docker revert`, and removes Stellar from the machine.
// Each project must then work with plain `docker compose`.
func (h *homelabTrip) moveOut() {
	before, prediction := h.recordSettings(), h.revert("--dry-run").stdout
	if err := unlisted(h.t, before, h.recordSettings()); err != nil {
		h.t.Fatalf("the dry run: %v", err)
	}
	h.t.Logf("stellar docker revert: %v", h.revert())
	h.checkPrediction(prediction, before, h.recordSettings())
	h.purge()
	h.compare("after the removal of Stellar")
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
func (b *dockerBed) revert(flags ...string) composeResult {
	b.t.Helper()
	r := b.output(b.command("/", binary, append([]string{"docker", "revert"}, flags...)...))
	if r.code != 0 {
		b.t.Fatalf("stellar docker revert: %v\n%s", r, b.tail())
	}
	return r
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

// compare checks the host's current settings and behavior against the snapshots from before Stellar. Any undocumented
// difference fails the test.
func (h *homelabTrip) compare(when string, allowances ...allowance) {
	h.t.Helper()
	allowances = append(allowances, restartAllowance, networkIDAllowance, placeholderAllowance)
	for _, p := range h.projects[:2] {
		for _, s := range p.services {
			if s.recreated() {
				allowances = append(allowances, recreationAllowance(fmt.Sprintf("%s-%s-1", p.name, s.name)))
			}
		}
	}
	h.awaitHealthChecks()
	if err := unlisted(h.t, h.settingsBefore, h.recordSettings(), allowances...); err != nil {
		h.t.Errorf("%s: %v", when, err)
	}
	h.eventually(when, func() error { return unlisted(h.t, h.behaviorBefore, h.recordBehavior(), allowances...) })
}
