package integration

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
)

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

// checkTrustWarnings checks what `stellar compose up` says of the two settings that rely on Docker's address range:
//   - If it converts a network of the project, it must warn of the firewall rule.
//   - If $TRUSTED_PROXIES prevents a conversion, it must name that variable, without revealing the value.
func (h *homelabTrip) checkTrustWarnings(p *labProject, output string) {
	h.t.Helper()
	otherwiseConvertible := slices.ContainsFunc(p.networks, func(n *labNetwork) bool { return n.owner == p && !n.losesSetting })
	if p.trustsDocker && otherwiseConvertible && !strings.Contains(output, "the variable TRUSTED_PROXIES of the service db") {
		h.t.Errorf("the output does not name the variable:\n%s", output)
	}
	if strings.Contains(output, proxySecret) {
		h.t.Errorf("the output reveals the value of a variable:\n%s", output)
	}
	converted, _ := h.outcomeOfUp()
	if !slices.ContainsFunc(p.networks, func(n *labNetwork) bool { return slices.Contains(converted, n.name) }) {
		return
	}
	const rule = "--dport " + hostPort + " -j ACCEPT"
	var warnings []string
	for line := range strings.Lines(output) {
		if strings.Contains(line, "the firewall rule ") {
			warnings = append(warnings, line)
		}
	}
	if len(warnings) != 1 || !strings.Contains(warnings[0], rule) {
		h.t.Errorf("want a warning of exactly one firewall rule:\n%s", output)
	}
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
