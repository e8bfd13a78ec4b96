package integration

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/api"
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
//   - "kill" interrupts each step of a network's migration by killing a process.
func roundTrip(t *testing.T, seed uint64) {
	for _, packages := range []string{debianDocker, newDocker} {
		t.Run(packages+"/compare", func(t *testing.T) {
			t.Parallel()
			trip := newHomelabTrip(t, generateHomelab(seed, packages == newDocker))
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

// newHomelabTrip starts a generated Docker host, without Stellar.
func newHomelabTrip(t *testing.T, l *homelab) *homelabTrip {
	h := &homelabTrip{homelab: l, dockerBed: l.newHost(t, func(*dockerd) {})}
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
		h.checkTrustWarnings(p, prediction)
		h.checkTrustWarnings(p, up.stderr)
		h.awaitHealthChecks()
		h.checkPrediction(prediction, before, h.recordSettings())
	}
	h.extendFirewall()
	converted, connected := h.outcomeOfUp()
	allowances := conversionAllowances()
	now := h.recordSettings()
	for _, n := range h.homelab.networks {
		want := slices.Contains(converted, n.name)
		if managed := now["network "+n.name+" Labels.stellar.io/network"] != ""; managed != want {
			h.t.Fatalf("network %s is managed: %t, want %t", n.name, managed, want)
		}
		if want {
			allowances = append(allowances, managedAllowances(n.name)...)
		}
	}
	h.wantStellarInterfaces(connected)
	h.compare("after the move into Stellar", allowances...)
	h.wantUntouched(connected, now)
	h.projects[0].dir.compose("up", "-d")
	if err := unlisted(h.t, now, h.recordSettings(), placeholderAllowance); err != nil {
		h.t.Errorf("a second up: %v", err)
	}
	endpoints := h.endpointsOf(h.projects[0].name + "-web-1")
	onBridge := slices.IndexFunc(endpoints, func(e api.Endpoint) bool { return e.DockerAddress.IsValid() })
	if onBridge < 0 {
		h.t.Fatalf("the web server has no endpoint in a managed network: %+v", endpoints)
	}
	h.checkClosedToLAN(endpoints[onBridge]) // This call also checks that `stellar check` has no findings.
}

// wantUntouched checks that the conversions of other networks have neither replaced a connected network, nor restarted
// the container that is only in the proxy's network.
func (h *homelabTrip) wantUntouched(connected []string, now hostRecord) {
	h.t.Helper()
	paths := []string{"container by-hand State.StartedAt"}
	for _, network := range connected {
		paths = append(paths, "network "+network+" Id")
	}
	for _, path := range paths {
		if was := h.settingsBefore[path]; was == "" || was != now[path] {
			h.t.Errorf("%s: was %q, is %q", path, was, now[path])
		}
	}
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
	// The paused container would have prevented a conversion. It joins the converted network now, so that the revert has
	// to restart it and pause it again.
	edge := h.homelab.networks[labEdge].name
	h.docker("network", "connect", edge, "frozen")
	before, prediction := h.recordSettings(), h.revert("--dry-run").stdout
	if err := unlisted(h.t, before, h.recordSettings()); err != nil {
		h.t.Fatalf("the dry run: %v", err)
	}
	h.t.Logf("stellar docker revert: %v", h.revert())
	after := h.recordSettings()
	h.checkPrediction(prediction, before, after)
	_, connected := h.outcomeOfUp()
	h.wantUntouched(connected, after)
	h.wantStellarInterfaces(nil)
	h.docker("network", "disconnect", edge, "frozen")
	h.purge()
	h.compare("after the removal of Stellar", conversionAllowances()...)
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
