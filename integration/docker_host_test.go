//go:build release

package integration

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx"
)

const guardedProject = composeServer + `name: shop
services:
  web: {<<: *server, environment: {WHO: web}, networks: [front], restart: always}
  db: {<<: *server, environment: {WHO: db}, networks: [back], restart: always}
  app: {<<: *server, environment: {WHO: app}, networks: [front, back]}
  game: {image: ` + testx.ProbeName + `, pull_policy: never, stop_signal: SIGKILL, command: [/bin/probe, respond, game, "7000", "7001"], networks: [front]}
networks: {front: {}, back: {internal: true}}
`

// TestUfwDockerRules checks that a compose project works across two machines that use the firewall rules of the
// ufw-docker tool. The user's own firewall rules must keep their effect.
func TestUfwDockerRules(t *testing.T) {
	t.Parallel()
	ufwDockerRules(t, debianDocker)
}

func ufwDockerRules(t *testing.T, packages string) {
	h := newMachinePair(t, nodeOptions{docker: packages, images: []testx.Image{testx.MustProbe(t)}})
	server, home, client := h.server, h.home, h.in.newVisitor(77)
	shells := map[string]*firewalls{}
	for _, b := range []*node{server, home} {
		shells[b.name] = b.installFirewalls()
		shells[b.name].appendToUfw(ufwDockerReturns + ufwDockerDrops)
		shells[b.name].sh("ufw allow 9640; ufw --force enable")
	}
	ufw := shells[server.name]
	server.project("shop", guardedProject).compose("up", "-d", "web", "db")
	home.project("shop", guardedProject).compose("up", "-d", "--join", "app", "game")
	connected := func() {
		t.Helper()
		home.gets("shop-app-1", map[string]string{"web": "web", "db": "db"})
		server.gets("shop-db-1", map[string]string{"app": "app"})
	}
	connected()

	web := server.endpointsOf("shop-web-1")[0].DockerAddress.String()
	ufw.sh("ufw route deny to " + web)
	if out, err := home.shell("shop-app-1", "timeout 1 wget -qO- http://web/"); err == nil {
		t.Errorf("app reaches web in spite of the user's rule: %s", out)
	}
	ufw.sh("ufw route delete deny to " + web)

	server.cli("port", "add", "7000", "game")
	server.cli("port", "add", "7000-7001/udp", "game")
	client.getsNothing("tcp", "192.0.2.1:7000")
	h.openPortsAsListed(shells)
	client.gets("tcp", "192.0.2.1:7000", "game 7000")
	client.gets("udp", "192.0.2.1:7001", "game 7001")

	ufw.sh("ufw reload")
	connected()
	server.docker("network", "create", "another") // This makes Docker 26 move its iptables rules to the top of the chain.
	connected()
	server.daemon.stop(syscall.SIGTERM)
	server.daemon.start(server)
	connected()
	client.gets("tcp", "192.0.2.1:7000", "game 7000")
	server.awaitNoFindings()
	home.awaitNoFindings()

	server.purge()
	if left := ufw.sh("iptables-save"); strings.Contains(left, "STELLAR") {
		t.Errorf("the cleanup leaves:\n%s", left)
	}
}

// openPortsAsListed opens two forwarded ports in the nodes' firewalls. It runs the ufw commands suggested by
// `stellar port ls` until both ports are listed as ok.
func (h *machinePair) openPortsAsListed(shells map[string]*firewalls) {
	fix := regexp.MustCompile(`fix: on node (\S+): (?:sudo )?(ufw .*)`)
	fixed := map[string]int{}
	h.server.eventually("no port has a problem", func() error {
		r := h.server.output(h.server.command("/", binary, "port", "ls"))
		for _, match := range fix.FindAllStringSubmatch(r.stderr, -1) {
			shells[match[1]].sh(match[2])
			fixed[match[1]]++
		}
		if strings.Count(r.stdout, " ok\n") != 2 {
			return fmt.Errorf("port ls: %v", r)
		}
		return nil
	})
	if fixed[h.server.name] != 2 || fixed[h.home.name] != 2 {
		h.t.Errorf("the number of fixes by node is %v, want one for each port on each node", fixed)
	}
}

// TestForwardedPortWithDockerNetworks checks port forwarding to containers that are in several Docker networks. The
// port must work whichever network provides the default route. After the target container stops, Docker may give its
// address to a new container. The port must not lead to that new container.
func TestForwardedPortWithDockerNetworks(t *testing.T) {
	t.Parallel()
	h := newMachinePair(t, nodeOptions{docker: debianDocker, images: []testx.Image{testx.MustProbe(t)}})
	server, home, client := h.server, h.home, h.in.newVisitor(77)
	server.cli("network", "create", "proxy", "--docker")
	for _, b := range []*node{server, home} {
		b.awaitDockerNetwork("proxy")
		b.docker("network", "create", "aaa") // Docker gives the default route to the network whose name sorts first
	}
	home.docker("network", "create", "-d", "macvlan", "--subnet", "192.168.1.0/24", "--ip-range", "192.168.1.192/28", "-o", "parent=eth0", "lan")

	home.startResponder("inside", "--network", "proxy")
	home.startResponder("beside", "--network", "proxy", "--network", "aaa")
	home.startResponder("labelled", "--network", "aaa", "--label", "stellar.io/network=true")
	home.startResponder("macvlan", "--network", "proxy", "--network", "lan")
	server.startResponder("local", "--network", "proxy", "--network", "aaa")
	ports := map[string]string{"inside": "8001", "beside": "8002", "labelled": "8003", "local": "8004", "macvlan": "8005"}
	for name, port := range ports {
		masquerade := fmt.Sprint("--masquerade=", name == "macvlan")
		server.forward(port, name+":7000", masquerade)
		server.forward(port+"/udp", name+":7000", masquerade)
	}
	gateway := home.docker("inspect", "-f", "{{.NetworkSettings.Networks.proxy.Gateway}}", "inside")
	for name, port := range ports {
		seenAs := client
		// The macvlan container sees the gateway's address instead of the client's address. Stellar rewrites the source
		// address so that replies return through the host. Otherwise they would go straight to the LAN's router.
		if name == "macvlan" {
			seenAs.address = gateway
		}
		for _, protocol := range []string{"tcp", "udp"} {
			seenAs.gets(protocol, "192.0.2.1:"+port, name+" 7000")
		}
	}
	server.awaitNoFindings()
	home.awaitNoFindings()

	lost := client.keepsAsking("192.0.2.1:" + ports["beside"])
	_ = home.stopAgent(syscall.SIGKILL) // The error only reports that the agent was killed.
	home.startAgent()
	home.awaitReady()
	server.awaitPort(server.name+" "+ports["beside"]+"/udp", home.name, "")
	if sent, missing := lost(); missing > 0 {
		t.Errorf("a restart of the agent has lost %d of %d datagrams", missing, sent)
	}

	for _, b := range []*node{server, home} {
		if err := b.stopAgent(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
	}
	client.gets("tcp", "192.0.2.1:"+ports["beside"], "beside 7000")
	home.giveAddressAway("inside", "proxy")
	home.giveAddressAway("beside", "aaa")
	server.giveAddressAway("local", "aaa")
	for _, name := range []string{"inside", "beside", "local"} {
		client.getsNothing("tcp", "192.0.2.1:"+ports[name])
		client.getsNothing("udp", "192.0.2.1:"+ports[name])
	}
	visitor{t, server.host, ""}.getsNothing("tcp", "127.0.0.1:"+ports["local"])

	for b, name := range map[*node]string{server: "local", home: "beside"} {
		b.startAgent()
		b.docker("start", name)
	}
	for _, name := range []string{"local", "beside"} {
		client.gets("udp", "192.0.2.1:"+ports[name], name+" 7000")
	}
}

// startResponder runs a container that answers on port 7000 with its name.
func (b *node) startResponder(name string, flags ...string) {
	b.t.Helper()
	run := append([]string{"run", "-d", "--stop-signal", "KILL", "--name", name}, flags...)
	b.docker(append(run, testx.ProbeName, "/bin/probe", "respond", name, "7000")...)
}

// giveAddressAway stops the named container and starts a new container in the given network. The new container must
// receive the stopped container's address.
func (b *node) giveAddressAway(name, network string) {
	b.t.Helper()
	addressOf := func(name string) netip.Addr {
		return netip.MustParseAddr(b.docker("inspect", "-f", "{{.NetworkSettings.Networks."+network+".IPAddress}}", name))
	}
	address, successor := addressOf(name), "after-"+name
	b.docker("stop", name)
	b.startResponder(successor, "--network", network)
	if got := addressOf(successor); got != address {
		b.t.Fatalf("%s has the address %s, want %s", successor, got, address)
	}
	b.eventually("the host itself reaches "+successor, func() error {
		_, err := visitor{b.t, b.host, ""}.ask("tcp", netip.AddrPortFrom(address, 7000).String())
		return err
	})
}
