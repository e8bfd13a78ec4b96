package integration

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// connectedRoundTrip generates a Docker host from the seed, and connects all its networks three times. The first
// connection ends with `stellar docker disconnect`, and the second with `stellar docker revert`. During the third, the
// containers restart, and then Stellar is removed. No step may change who reaches whom, and only the restart may change
// anything that Docker reports.
func connectedRoundTrip(t *testing.T, seed uint64, packages string) {
	l := generateHomelab(seed, packages == newDocker)
	l.boundServers = []boundServer{firstAddressServer, lastAddressServer}
	h := newHomelabTrip(t, l)
	h.wantBoundServersRecorded()
	namespaces := h.recordNamespaces()
	wantNothingLeft := func(when string) {
		t.Helper()
		if err := unlisted(t, namespaces, h.recordNamespaces()); err != nil {
			t.Errorf("inside the containers %s: %v", when, err)
		}
	}
	var networks []string
	for _, n := range h.homelab.networks {
		networks = append(networks, n.name)
	}
	h.initCluster()

	inStellar := h.cli("network", "ls", "-o", "name")
	h.mustStellarDocker("connect", append([]string{"--dry-run"}, networks...)...)
	if now := h.cli("network", "ls", "-o", "name"); now != inStellar {
		t.Errorf("the dry run has changed Stellar's networks from %q to %q", inStellar, now)
	}
	wantNothingLeft("after the dry run")

	h.mustStellarDocker("connect", networks...)
	h.wantStellarInterfaces(networks)
	h.compare("after connect")
	h.mustStellarDocker("disconnect", networks...)
	wantNothingLeft("after disconnect")

	h.mustStellarDocker("connect", networks...)
	for _, p := range h.projects[:2] {
		p.dir.compose("up", "-d")
		p.dir.plain("up", "-d")
	}
	h.wantStellarInterfaces(networks)
	h.compare("after a second connect and compose's up")
	h.checkClosedToLAN(h.endpointsOf("by-hand")[0])

	h.revert()
	wantNothingLeft("after revert")

	h.mustStellarDocker("connect", networks...)
	h.restartContainers()
	h.eventually("the servers have bound Docker's address and the lease", h.checkBoundAddresses)
	h.compare("after a restart of the connected containers", restartAllowance)
	h.wantStellarInterfaces(networks)

	h.purge()
	h.docker("restart", lastAddressServer.name) // The address that it has bound has gone with Stellar.
	h.compare("after the removal of Stellar", restartAllowance)
}

// mustStellarDocker runs a subcommand of `stellar docker`, which must succeed.
func (b *node) mustStellarDocker(subcommand string, args ...string) composeResult {
	b.t.Helper()
	r := b.outputAgreeing(b.command("/", binary, append([]string{"docker", subcommand}, args...)...))
	if r.code != 0 {
		b.t.Fatalf("stellar docker %s %s: %v\n%s", subcommand, strings.Join(args, " "), r, b.tail())
	}
	return r
}

// inNamespaceOf runs a script with the host's programs in a container's network namespace. Unlike `docker exec`, it
// also works for a paused container. It returns only the standard output, because `ip` prints a warning while another
// test creates or deletes a named namespace.
func (h *homelabTrip) inNamespaceOf(c dockerObject, script string) string {
	h.t.Helper()
	var stderr strings.Builder
	cmd := exec.Command("nsenter", fmt.Sprintf("--net=/proc/%d/ns/net", c.State.Pid), "sh", "-ec", script)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		h.t.Fatalf("in the network namespace of %s: %v\n%s", c.Name, err, &stderr)
	}
	return string(out)
}

// wantStellarInterfaces checks that each running or paused container has one Stellar interface for each of its
// networks that is connected, and no other. Docker's interfaces must come first.
func (h *homelabTrip) wantStellarInterfaces(connected []string) {
	h.t.Helper()
	for _, c := range h.inspectAll("container") {
		if len(c.NetworkSettings.Networks) == 0 { // A sidecar has the interfaces of its main container.
			continue
		}
		want := 0
		for network := range c.NetworkSettings.Networks {
			if slices.Contains(connected, network) {
				want++
			}
		}
		links := h.inNamespaceOf(c, "ip -o link show up")
		if strings.Count(links, ": ethstellar") != want {
			h.t.Errorf("want %d interfaces of Stellar in %s:\n%s", want, c.Name, links)
		}
		if _, following, found := strings.Cut(links, ": ethstellar"); found && strings.Count(following, "\n") != want {
			h.t.Errorf("an interface of Docker follows one of Stellar in %s:\n%s", c.Name, links)
		}
	}
}

// namespaceScript prints the configuration of a network namespace, without counters.
const namespaceScript = `ip -o link | sed 's/ link-netns.*//'; ip -br address; ip neighbor show nud permanent
for family in -4 -6; do ip $family route show table all; ip $family rule; done
nft --stateless list ruleset 2>/dev/null
ss -Hlntu | awk '{print "listener", $1, $5}'
grep -r --exclude=stable_secret . /proc/sys/net/ipv4/conf /proc/sys/net/ipv6/conf /proc/sys/net/ipv4/*fwmark*`

// recordNamespaces records the network configuration and the resolver files of each running or paused container. Each
// line of that text is one entry of the record.
func (h *homelabTrip) recordNamespaces() hostRecord {
	h.t.Helper()
	r := hostRecord{}
	for _, c := range h.inspectAll("container") {
		for line := range strings.Lines(h.inNamespaceOf(c, namespaceScript)) {
			r["container "+c.Name+" "+strings.Join(strings.Fields(line), " ")] = "present"
		}
		for _, file := range []string{"/etc/hosts", "/etc/resolv.conf"} {
			text, err := os.ReadFile(fmt.Sprintf("/proc/%d/root%s", c.State.Pid, file))
			if err != nil {
				h.t.Fatal(err)
			}
			r["container "+c.Name+" "+file] = string(text)
		}
	}
	return r
}
