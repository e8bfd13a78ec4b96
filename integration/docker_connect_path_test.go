//go:build release

package integration

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/internal/testx"
)

const socatImage = "docker.io/library/socat:latest"

// boundServers answers TCP and UDP at port 7000, but only on the address of the container's host name. It also answers
// UDP at port 7001 on all addresses. Each answer is the container's name, the port and the client's address.
const boundServers = `#!/bin/sh
export NAME=$1
socat TCP4-LISTEN:7000,bind=$(hostname -i),fork 'EXEC:/bin/answer 7000' &
socat -t 10 UDP4-RECVFROM:7000,bind=$(hostname -i),fork 'EXEC:/bin/answer 7000 udp' &
socat -t 10 UDP4-RECVFROM:7001,fork 'EXEC:/bin/answer 7001 udp' &
wait
`

const answerScript = `#!/bin/sh
[ -z "$2" ] || head -c 1 >/dev/null
echo $NAME $1 $SOCAT_PEERADDR:$SOCAT_PEERPORT
`

// onLinkFirewall lets out only packets to the prefixes that are on-link at its start, as VPN containers do.
const onLinkFirewall = `#!/bin/sh -e
nft 'add table ip vpn; add chain ip vpn out { type filter hook output priority 0; policy drop; }; add rule ip vpn out oif lo accept'
for subnet in $(ip route | awk '$1 ~ "/" && !/ via / {print $1}'); do nft add rule ip vpn out ip daddr $subnet accept; done
touch /tmp/ready
exec sleep infinity
`

// TestConnectedAddresses checks that programs which know only their Docker address work across machines in a connected
// network, and that a disconnect leaves nothing in their containers.
func TestConnectedAddresses(t *testing.T) {
	t.Parallel()
	h := newMachinePair(t, nodeOptions{docker: newDocker, images: []testx.Image{testx.MustProbe(t)}})
	server, home, client := h.server, h.home, h.in.newVisitor(77)
	image := imageWith(t, socatImage, "socat", "nft")
	image = withFile(withFile(withFile(image, "bin/servers", boundServers), "bin/answer", answerScript), "bin/firewall", onLinkFirewall)
	for _, b := range []*node{server, home} {
		b.daemon.load(image)
		b.docker("network", "create", "front")
		b.docker("network", "create", "--internal", "back")
	}
	for name, network := range map[string]string{"web": "front", "db": "back"} {
		home.docker("run", "-d", "--name", name, "--network", network, "--sysctl", "net.ipv4.conf.all.rp_filter=1", socatImage, "servers", name)
	}
	home.docker("run", "-d", "--name", "vpn", "--network", "front", "--cap-add", "NET_ADMIN", "--stop-signal", "KILL", socatImage, "firewall")
	home.prints("vpn", "ls /tmp/ready", "/tmp/ready")
	server.docker("run", "-d", "--name", "app", "--network", "front", "--network", "back", testx.ProbeName, "/bin/probe", "respond", "app", "80")
	server.docker("run", "-d", "--name", "shell", "--network", "container:app", socatImage, "sleep", "infinity")
	webBefore, appBefore := home.namespaceState("web"), server.namespaceState("app")
	for _, b := range []*node{home, server} {
		b.stellarDocker("connect", "front", "back")
	}

	h.reachesBoundServers("web")
	h.reachesBoundServers("db")
	server.cli("port", "add", "7000", "web")
	server.cli("port", "add", "7000-7001/udp", "web")
	client.gets("tcp", "192.0.2.1:7000", "web 7000")
	client.gets("udp", "192.0.2.1:7000", "web 7000")
	client.gets("udp", "192.0.2.1:7001", "web 7001")
	h.checkFindsContainerFilters()
	for _, to := range []string{"web:7000", "db:7000", client.address} {
		if out := server.cli("trace", "app", to); !strings.Contains(out, "OK: none of") {
			t.Errorf("trace app %s:\n%s", to, out)
		}
	}

	server.stellarDocker("disconnect", "front")
	server.prints("shell", "socat -u TCP4:db:7000 -", "db 7000")
	server.stellarDocker("disconnect", "back")
	home.stellarDocker("disconnect", "front")
	if diff := cmp.Diff(webBefore+appBefore, home.namespaceState("web")+server.namespaceState("app")); diff != "" {
		t.Errorf("disconnect leaves something in the containers (-before +after):\n%s", diff)
	}
}

// reachesBoundServers checks the connections from and to a container at home that runs boundServers.
func (h *machinePair) reachesBoundServers(name string) {
	lease := h.home.endpointsOf(name)[0].Address.String()
	h.server.prints("shell", "socat -u TCP4:"+name+":7000 -", name+" 7000")
	h.server.prints("shell", "echo | socat -t 1 - UDP4:"+name+":7000", name+" 7000")
	h.server.prints("shell", "echo | socat -t 1 - UDP4:"+name+":7001", name+" 7001")
	h.home.prints(name, "socat -u TCP4:"+lease+":7000 -", name+" 7000")
	h.home.prints(name, "socat -u TCP4:app:80,bind=$(hostname -i) -", "app 80 "+lease+":")

	// Another machine's host is outside the network's prefix, so the replies need their own route.
	host := visitor{t: h.t, host: h.server.host}
	calls := [][2]string{{"tcp", "7000"}, {"udp", "7000"}}
	if name == "web" { // Without a default route, a UDP server on all addresses cannot answer this client.
		calls = append(calls, [2]string{"udp", "7001"})
	}
	for _, call := range calls {
		h.server.eventually(fmt.Sprint("the server's host reaches ", name, call), func() error {
			answer, err := host.ask(call[0], lease+":"+call[1])
			if !strings.HasPrefix(answer, name+" "+call[1]) {
				return fmt.Errorf("the answer is %q: %w", answer, err)
			}
			return nil
		})
	}
}

// checkFindsContainerFilters expects findings about the container vpn and about a lost table, and applies their fixes.
func (h *machinePair) checkFindsContainerFilters() {
	home := h.home
	home.inNamespaceOf("web", "nft delete table ip stellar-link-ethstellar0")
	out := home.checkOutput()
	if !strings.Contains(out, "docker restart vpn") {
		h.t.Errorf("check does not report the firewall of vpn:\n%s", out)
	}
	// The agent restores the table whenever it inspects the container, which may have happened already.
	restored := strings.Contains(home.inNamespaceOf("web", "nft list tables"), "stellar-link-ethstellar0")
	if !restored && !strings.Contains(out, "`ip stellar-link-ethstellar0` is missing") {
		h.t.Errorf("check does not report the missing table:\n%s", out)
	}
	home.cli("endpoint", "repair", "web")
	h.server.prints("shell", "socat -u TCP4:web:7000 -", "web 7000")
	home.docker("exec", "vpn", "rm", "/tmp/ready")
	home.docker("restart", "vpn")
	home.prints("vpn", "test -e /tmp/ready && socat -u TCP4:app:80 -", "app 80")
	home.awaitNoFindings()
	h.server.awaitNoFindings()
}

// namespaceState lists a container's addresses, routes, routing rules, nftables tables, and the DNS relay's sockets.
func (b *node) namespaceState(container string) string {
	b.t.Helper()
	return b.inNamespaceOf(container, "ip -4 -br addr; ip -4 route show table all; ip rule; ip -6 rule; nft list tables; ss -Hlntu sport = 147")
}
