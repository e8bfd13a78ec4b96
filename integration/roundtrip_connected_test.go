//go:build release

package integration

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// connectedRoundTrip starts a generated Docker host, and connects all its networks three times. The first
// connection ends with `stellar docker disconnect`, and the second with `stellar docker revert`. During the third, the
// containers restart, and then Stellar is removed. No step may change who reaches whom, and only the restart may change
// anything that Docker reports.
func connectedRoundTrip(t *testing.T, l *homelab) {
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
	h.stellarDocker(append([]string{"connect", "--dry-run"}, networks...)...)
	if now := h.cli("network", "ls", "-o", "name"); now != inStellar {
		t.Errorf("the dry run has changed Stellar's networks from %q to %q", inStellar, now)
	}
	wantNothingLeft("after the dry run")

	h.stellarDocker(append([]string{"connect"}, networks...)...)
	h.wantStellarInterfaces(networks)
	h.compare("after connect")
	h.stellarDocker(append([]string{"disconnect"}, networks...)...)
	wantNothingLeft("after disconnect")

	h.stellarDocker(append([]string{"connect"}, networks...)...)
	for _, p := range h.projects[:2] {
		p.dir.compose("up", "-d")
		p.dir.plain("up", "-d")
	}
	h.wantStellarInterfaces(networks)
	h.compare("after a second connect and compose's up")
	h.checkClosedToLAN(h.endpointsOf("by-hand")[0])

	h.revert()
	wantNothingLeft("after revert")

	h.stellarDocker(append([]string{"connect"}, networks...)...)
	h.restartContainers()
	h.eventually("the servers have bound Docker's address and the lease", h.checkBoundAddresses)
	h.compare("after a restart of the connected containers", restartAllowance)
	h.wantStellarInterfaces(networks)

	h.purge()
	h.docker("restart", lastAddressServer.name) // The address that it has bound has gone with Stellar.
	h.compare("after the removal of Stellar", restartAllowance)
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

// boundServer is a container whose HTTP server binds one of the container's addresses at each start, as SeaweedFS and
// many Java servers do. All other servers of a homelab bind all addresses.
type boundServer struct {
	name string
	// pick is the command that selects one line from the list of the container's addresses.
	pick          string
	publishedPort string
}

var (
	firstAddressServer = boundServer{name: "binds-first", pick: "head -n1", publishedPort: "8101"}
	lastAddressServer  = boundServer{name: "binds-last", pick: "tail -n1", publishedPort: "8102"}
)

// runArguments returns the arguments of `docker` that start the server. The server writes the address that it binds to
// the file /bound.
func (s boundServer) runArguments(network string) []string {
	script := fmt.Sprintf(`echo %s >/tmp/index.html
ip -o -4 address show scope global | %s | awk '{print $4}' | cut -d/ -f1 >/bound
exec httpd -f -h /tmp -p $(cat /bound):80`, s.name, s.pick)
	return []string{"run", "-d", "--name", s.name, "--stop-signal", "KILL", "--network", network, "-v", "/data",
		"-p", s.publishedPort + ":80", testx.BusyboxName, "sh", "-c", script}
}

// wantBoundServersRecorded checks that the recording of plain Docker has each bound server's answers to a neighbour and
// at its published port. The later comparisons would otherwise prove nothing about these servers.
func (h *homelabTrip) wantBoundServersRecorded() {
	h.t.Helper()
	for _, s := range h.boundServers {
		for _, path := range []string{"container by-hand reaches:" + s.name, "container " + s.name + " port:" + s.publishedPort} {
			if answer := h.behaviorBefore[path]; answer != s.name {
				h.t.Fatalf("with plain Docker, %s is %q", path, answer)
			}
		}
	}
}

// restartContainers restarts all running containers. Sidecars restart last, so that they join the new network
// namespaces of their main containers.
func (h *homelabTrip) restartContainers() {
	h.t.Helper()
	var mains, sidecars []string
	for _, c := range h.inspectAll("container", "--filter", "status=running") {
		if len(c.NetworkSettings.Networks) == 0 {
			sidecars = append(sidecars, c.Name)
		} else {
			mains = append(mains, c.Name)
		}
	}
	h.docker(append([]string{"restart"}, mains...)...)
	h.docker(append([]string{"restart"}, sidecars...)...)
}

// checkBoundAddresses returns an error unless the server of the first address has bound Docker's address, and the
// server of the last address has bound its lease.
func (h *homelabTrip) checkBoundAddresses() error {
	network := h.homelab.networks[labProxy].name
	dockerAddress := h.docker("inspect", "--format", `{{(index .NetworkSettings.Networks "`+network+`").IPAddress}}`, firstAddressServer.name)
	if bound := h.boundAddress(firstAddressServer); bound != dockerAddress {
		return fmt.Errorf("%s has bound %q, want Docker's address %s", firstAddressServer.name, bound, dockerAddress)
	}
	endpoints := h.endpointsOf(lastAddressServer.name)
	if len(endpoints) != 1 {
		return fmt.Errorf("%s has the endpoints %+v, want one", lastAddressServer.name, endpoints)
	}
	if bound, lease := h.boundAddress(lastAddressServer), endpoints[0].Address.String(); bound != lease {
		return fmt.Errorf("%s has bound %q, want its lease %s", lastAddressServer.name, bound, lease)
	}
	return nil
}

func (h *homelabTrip) boundAddress(s boundServer) string {
	return strings.TrimSpace(h.docker("exec", s.name, "cat", "/bound"))
}
