//go:build release

package integration

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
)

// convertingRelease is the last release whose `stellar compose up` replaced plain networks with managed networks.
var convertingRelease = release{"28fd888c", 8}

// TestRoundTripConverted lets convertingRelease convert the networks of a generated Docker host. After the upgrade, the
// projects must keep working, and `stellar docker revert` must restore the original host.
func TestRoundTripConverted(t *testing.T) {
	t.Parallel()
	old := convertingRelease.build(t)
	for _, seed := range chosenSeeds(t, []uint64{1}) {
		for _, packages := range []string{debianDocker, newDocker} {
			t.Run(fmt.Sprint(packages, "/", seed), func(t *testing.T) {
				t.Parallel()
				h := newHomelabTrip(t, generateHomelab(seed, packages == newDocker))
				h.convertWith(old)
				h.upgradeConverted()
				h.revertConverted()
				h.moveOut(conversionAllowances()...)
			})
		}
	}
}

// convertWith runs `stellar compose up -d` of an earlier release in each running project.
func (h *homelabTrip) convertWith(old string) {
	h.build = old
	h.initCluster()
	for _, p := range h.projects[:2] {
		wantOutput(h.t, p.dir.with(nil, old, "compose", "up", "-d"), 0)
		h.awaitHealthChecks()
	}
}

// upgradeConverted upgrades the agent, and repeats `stellar compose up -d` without a terminal. Neither may change anything.
func (h *homelabTrip) upgradeConverted() {
	before := h.recordSettings()
	if err := h.stopAgent(syscall.SIGTERM); err != nil {
		h.t.Fatal(err)
	}
	h.build = ""
	h.startAgent()
	h.awaitReady()
	for _, p := range h.projects[:2] {
		wantOutput(h.t, p.dir.unattended("stellar compose up -d"), 0)
	}
	if err := unlisted(h.t, before, h.recordSettings(), placeholderAllowance); err != nil {
		h.t.Errorf("the upgrade and a second up: %v", err)
	}
	h.extendFirewall()
	converted, connected := h.outcomeOfConversion()
	allowances := conversionAllowances()
	for _, name := range converted {
		if !h.isManaged(name) {
			h.t.Fatalf("network %s is not managed", name)
		}
		allowances = append(allowances, managedAllowances(name)...)
	}
	h.wantStellarInterfaces(connected)
	h.compare("after the upgrade", allowances...)
}

// revertConverted runs `stellar docker revert`, first as a dry run and then for real.
func (h *homelabTrip) revertConverted() {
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
	_, connected := h.outcomeOfConversion()
	h.wantUntouched(connected, after)
	h.docker("network", "disconnect", edge, "frozen")
}

// checkPrediction compares a dry run of the revert with the real run. The dry run's output must list exactly the
// containers that were later restarted.
func (h *homelabTrip) checkPrediction(output string, before, after hostRecord) {
	var predicted []string
	for line := range strings.Lines(output) {
		if _, names, found := strings.Cut(line, "which restarts "); found {
			predicted = append(predicted, strings.Split(strings.TrimSuffix(names, ".\n"), ", ")...)
		}
	}
	for path, started := range before {
		container, found := strings.CutSuffix(path, " State.StartedAt")
		if restarted := started != after[path]; found && restarted != slices.Contains(predicted, strings.TrimPrefix(container, "container ")) {
			h.t.Errorf("%s has restarted: %t, but the dry run said:\n%s", container, restarted, output)
		}
	}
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

// outcomeOfConversion returns the networks that convertingRelease converts in the running projects, and those that it
// connects. It connects a network if a conversion would lose a setting, break a variable, or restart another project.
func (l *homelab) outcomeOfConversion() (converted, connected []string) {
	for _, n := range l.networks {
		runningProjects := 0
		for _, p := range l.projects {
			if p.state == "running" && slices.Contains(p.networks, n) {
				runningProjects++
			}
		}
		breaksVariable := n.owner != nil && n.owner.trustsDocker
		switch {
		case runningProjects == 0:
		case runningProjects > 1, n.losesSetting, breaksVariable:
			connected = append(connected, n.name)
		default:
			converted = append(converted, n.name)
		}
	}
	return converted, connected
}

// extendFirewall runs the firewall fix that `stellar check` suggests. The test's firewall rule admits only Docker's
// address ranges. The fix also admits the new addresses that Stellar has given to the containers.
func (h *homelabTrip) extendFirewall() {
	h.t.Helper()
	findings := slices.DeleteFunc(h.checkReport().Items, func(f api.CheckFinding) bool { return f.Code != cause.DockerRange })
	if len(findings) != 1 {
		h.t.Fatalf("want one finding for the rule that trusts Docker's range: %+v", findings)
	}
	h.t.Logf("%s: %s", findings[0].Message, findings[0].Mend)
	h.host.Run(h.t, "sh", "-ec", findings[0].Mend)
}
