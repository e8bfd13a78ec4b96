package integration

import (
	"os"
	"path/filepath"
	"strings"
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
