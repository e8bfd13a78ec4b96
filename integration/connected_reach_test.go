package integration

import (
	"net/netip"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// TestConnectKeepsUsersRules connects a network whose host and container have firewall rules. It then follows the hints
// of `stellar trace` through the paths that stay closed. TestReachabilityMatrix covers all other paths.
// At the end, the test of the web page uses the same two machines.
func TestConnectKeepsUsersRules(t *testing.T) {
	t.Parallel()
	const dockerSubnet, dockerGateway = "172.30.0.0/24", "172.30.0.1"
	h := newMachinePair(t, nodeOptions{config: webConfig, docker: newDocker, images: []testx.Image{testx.MustProbe(t)}})
	server, home, client := h.server, h.home, h.in.newVisitor(77)
	respond := func(b *node, name, network string) {
		b.docker("run", "-d", "--name", name, "--network", network, testx.ProbeName, "/bin/probe", "respond", name, "80", "81")
	}
	for _, b := range []*node{server, home} {
		b.docker("network", "create", "--subnet", dockerSubnet, "apps")
		b.background(b.host, probe, "serve", "0.0.0.0:2222")
	}
	respond(home, "vpn", "apps")
	home.inNamespaceOf("vpn", "iptables -A INPUT -i eth+ -p tcp --dport 81 -j DROP")
	for name, network := range map[string]string{"guest": "apps", "plain": "bridge"} {
		server.docker("run", "-d", "--name", name, "--network", network, "--stop-signal", "KILL", testx.BusyboxName, "sleep", "infinity")
	}
	for _, b := range []*node{home, server} {
		b.stellarDocker("connect", "apps")
	}
	isClosed := func(container, host, port string) {
		t.Helper()
		if _, err := server.daemon.do("exec", container, "nc", "-w", "1", host, port, "-e", "true"); err == nil {
			t.Errorf("%s reaches port %s of %s", container, port, host)
		}
	}

	server.prints("guest", "nc vpn 80 </dev/null", "vpn 80")
	isClosed("guest", "vpn", "81")

	server.prints("guest", "nslookup -type=a host.stellar.internal. | grep -o '"+dockerGateway+"$'", dockerGateway)
	server.prints("guest", "nc host.stellar.internal 2222", "172.30.0.2")
	server.awaitTrace("guest", "host.stellar.internal:2222", "")
	server.host.Run(t, "iptables", "-I", "INPUT", "-s", dockerSubnet, "-p", "tcp", "--dport", "2222", "-j", "DROP")
	isClosed("guest", "host.stellar.internal", "2222")

	homeName := home.dnsName()
	isClosed("guest", homeName, "2222")
	home.runPrinted(server.awaitTrace("guest", homeName+":2222", "path-closed"))
	server.prints("guest", "nc "+home.name+"-host 2222 && echo open", "10.")

	server.cli("network", "create", "prod")
	home.docker("run", "-d", "--name", "admin", "--network", "none", "-l", "stellar.io/network=prod", testx.ProbeName, "/bin/probe", "respond", "admin", "80")
	server.forward("8443", "admin:80", "--allow-from", client.address)
	client.gets("tcp", "192.0.2.1:8443", "admin 80")
	isClosed("guest", "192.0.2.1", "8443")
	server.runPrinted(server.awaitTrace("guest", server.name+":8443", "allow-from"))
	server.prints("guest", "nc 192.0.2.1 8443 </dev/null", "admin 80 192.0.2.1:")
	if got, err := server.trace("guest", "vpn:80"); err != nil || strings.Contains(got.String(), "WARN") {
		t.Errorf("the rules for visitors disturb the trace of a healthy path: %v\n%s", err, got)
	}

	metrics := netip.MustParsePrefix(strings.Fields(home.host.Run(t, "ip", "-4", "-brief", "address", "show", "stellar0"))[2]).Addr().String()
	if err := home.stopAgent(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	home.startAgent("--metrics-listen", metrics+":9642")
	server.prints("guest", "wget -qO- http://"+metrics+":9642/metrics | grep -m1 -o '^stellar_'", "stellar_")
	server.awaitTrace("guest", homeName+":9642", "")
	isClosed("plain", metrics, "9642")

	h.pageShowsFaults()
}

// runPrinted runs the stellar command that a fix names, and agrees to its question.
func (n *node) runPrinted(fix string) {
	n.t.Helper()
	_, command, _ := strings.Cut(fix, "stellar ")
	command, _, _ = strings.Cut(command, "`")
	n.cli(append(strings.Fields(command), "--yes")...)
}
