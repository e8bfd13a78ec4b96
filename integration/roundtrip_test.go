//go:build release

package integration

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/faults"
)

// TestRoundTrip takes a generated Docker host into Stellar and back, in each of these subtests:
//   - "compare" migrates the host with `stellar compose up` and back, and looks for unexpected changes.
//   - "kill" interrupts each step of `stellar docker revert` by killing a process.
//   - "connect" connects and disconnects all networks, with the other version of Docker.
func TestRoundTrip(t *testing.T) {
	t.Parallel()
	seed := faults.Seed(t, "./integration")
	hasNewDocker := dockerOfSeed(seed) == newDocker
	t.Run("compare", func(t *testing.T) {
		t.Parallel()
		trip := newHomelabTrip(t, generateHomelab(seed, hasNewDocker))
		trip.moveIn()
		trip.revert()
		trip.moveOut()
	})
	t.Run("kill", func(t *testing.T) {
		t.Parallel()
		killAtEachStep(t, generateHomelab(seed, hasNewDocker))
	})
	t.Run("connect", func(t *testing.T) {
		t.Parallel()
		connectedRoundTrip(t, generateHomelab(seed, !hasNewDocker))
	})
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

func (b *node) awaitHealthChecks() {
	b.eventually("each health check has a result", func() error {
		if names := b.docker("ps", "--filter", "health=starting", "--format", "{{.Names}}"); names != "" {
			return errors.New(names)
		}
		return nil
	})
}

// moveOut removes Stellar from the machine, after `stellar docker revert`. Each project must then work with plain
// `docker compose`, and the host must be as it was.
func (h *homelabTrip) moveOut() {
	h.wantStellarInterfaces(nil)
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
func (b *node) revert() composeResult {
	b.t.Helper()
	return b.stellarDocker("revert")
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

const (
	// hostPort is the port of an HTTP service on the host. The firewall admits only clients in dockerPools to this
	// port.
	hostPort = "7070"
	// trustedProxies is an environment variable of some generated services. Its value includes proxySecret, which
	// Stellar must never print.
	trustedProxies = `TRUSTED_PROXIES: "` + proxySecret + ` 172.16.0.0/12,10.200.0.0/16"`
	proxySecret    = "s3cret"
)

// dockerPools are the ranges from which a homelab's Docker may pick subnets.
var dockerPools = []string{"172.16.0.0/12", "10.200.0.0/16"}

// serveOnHost starts an HTTP server on the given port of the host. The server's page is the text "host".
func (n *node) serveOnHost(port string) {
	dir := n.t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "index.html"), []byte("host\n"), 0o644); err != nil {
		n.t.Fatal(err)
	}
	n.background(n.host, "busybox", "httpd", "-f", "-p", port, "-h", dir)
}

// trustDockerRange starts an HTTP service on the host, and adds firewall rules that admit only Docker's address ranges
// to it.
func (h *homelabTrip) trustDockerRange() {
	h.serveOnHost(hostPort)
	h.host.Run(h.t, "iptables", "-A", "INPUT", "-s", strings.Join(dockerPools, ","), "-p", "tcp", "--dport", hostPort, "-j", "ACCEPT")
	h.host.Run(h.t, "iptables", "-A", "INPUT", "-p", "tcp", "--dport", hostPort, "-j", "REJECT")
}

// checkTrustWarnings checks that `stellar compose up` names $TRUSTED_PROXIES, which lacks the addresses of other machines'
// containers. It must not reveal the value.
func (h *homelabTrip) checkTrustWarnings(p *labProject, output string) {
	h.t.Helper()
	if p.trustsDocker && !strings.Contains(output, "the variable TRUSTED_PROXIES of the service db") {
		h.t.Errorf("the output does not name the variable:\n%s", output)
	}
	if strings.Contains(output, proxySecret) {
		h.t.Errorf("the output reveals the value of a variable:\n%s", output)
	}
}

// lanDevice is the private IP address of a simulated device on the same LAN as the Docker host.
const lanDevice = "192.168.77.2"

// checkClosedToLAN checks that a LAN device cannot reach containers in Stellar's networks, even with a route to them.
//
// Earlier releases left networks open to the LAN, so the test also opens the network of e. `stellar check` must then
// suggest a command that closes the network.
func (h *homelabTrip) checkClosedToLAN(e api.Endpoint) {
	h.outside.Run(h.t, "ip", "address", "add", lanDevice+"/32", "dev", "lo")
	var addresses []string
	for name := range strings.FieldsSeq(h.docker("ps", "--format", "{{.Names}}")) {
		for _, e := range h.endpointsOf(name) {
			addresses = append(addresses, e.Address.String())
			if e.DockerAddress.IsValid() {
				addresses = append(addresses, e.DockerAddress.String())
			}
		}
	}
	if reached := h.lanReaches(addresses...); reached != "" {
		h.t.Errorf("a LAN device reaches:\n%s", reached)
	}

	h.cli("network", "set", e.Network, "--allow-from", "private")
	h.eventually("the LAN device reaches an open network", func() error {
		if h.lanReaches(e.Address.String()) == "" {
			return errors.New("no answer")
		}
		return nil
	})
	report := h.output(h.command("/", binary, "check"))
	notes := regexp.MustCompile(`(?m)^note: .*LAN.*: stellar (.*)$`).FindAllStringSubmatch(report.stderr, -1)
	if report.code != 0 || len(notes) != 1 {
		h.t.Fatalf("want no finding and one note about the LAN: %v", report)
	}
	h.cli(strings.Fields(notes[0][1])...)
	if reached := h.lanReaches(e.Address.String()); reached != "" {
		h.t.Errorf("after the note's command, a LAN device reaches %s", reached)
	}
}

// lanReaches connects from the LAN device to port 80 of each address. It returns the addresses that answer, one per
// line.
func (h *homelabTrip) lanReaches(addresses ...string) string {
	script := fmt.Sprintf(`for address; do
		ip route replace $address via 192.0.2.1 dev %s onlink src %s || exit
		timeout 1 busybox wget -qO /dev/null http://$address/ 2>/dev/null && echo $address &
	done; wait`, h.node.port, lanDevice)
	return strings.TrimSpace(h.outside.Run(h.t, "sh", append([]string{"-c", script, "sh"}, addresses...)...))
}
