package integration

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/sshd"
	"stellar.io/stellar/internal/testx/wait"
)

const codeProject = `name: code
x-base: &base {image: ` + testx.ProbeName + `, pull_policy: never, stop_signal: SIGKILL}
services:
  git: {<<: *base, command: [/bin/probe, hold], networks: [back, default]}
  game: {<<: *base, command: [/bin/probe, respond, game, "7000", "7001"]}
  db: {<<: *base, command: [/bin/probe, hold], networks: [back]}
networks: {default: {}, back: {internal: true}}
`

// TestForwardedPort leads ports of a server to sshd and a UDP server in Docker at home, with ufw on both machines.
func TestForwardedPort(t *testing.T) {
	t.Parallel()
	in := newLab(t)
	server := in.newNode(nodeOptions{}).atPublic(1)
	site := in.newSite(10)
	home := in.newNode(nodeOptions{docker: debianDocker, images: []testx.Image{testx.MustProbe(t)}}).atSite(site, 12)
	client := in.newVisitor(77)
	// The clients' path loses ICMP, so TCP must not depend on it.
	in.lan.Outside.Run(t, "nft", "table ip blackhole { chain f { type filter hook forward priority 0; icmp type destination-unreachable drop; }; }")
	server.installFirewalls().sh("ufw allow 9640; ufw --force enable")
	home.installFirewalls().sh("ufw --force enable")
	server.startAgent()
	server.cli("cluster", "init", "--network", "auto")
	home.startAgent()
	home.joinAt(server, "192.0.2.1")
	project := home.project("code", codeProject)
	project.compose("up", "-d")
	gitNamespace := "/proc/" + home.docker("inspect", "-f", "{{.State.Pid}}", "code-git-1") + "/ns/net"
	git := sshd.Start(t, sshd.Config{Netns: gitNamespace, Listen: ":22"})
	before := server.host.Run(t, "sh", "-c", "nft -t list ruleset 2>/dev/null | grep '{$' | sort; iptables -S; ip rule")

	server.forward("2222", "git:22", "--network", "code-back")
	server.forward("27015-27016/udp", "game:7000-7001")
	server.refuses(7, "internal", "port", "add", "5432", "db")
	client.gets("udp", "192.0.2.1:27016", "game 7001")
	if git.Connections() != 0 {
		t.Error("sshd has seen the probes")
	}
	session := client.ssh(git, "2222")
	if log, err := os.ReadFile(git.Dir + "/log"); !strings.Contains(string(log), "Accepted publickey for root from "+client.address+" ") {
		t.Errorf("the log of sshd lacks the client's address: %v\n%s", err, log)
	}
	for _, n := range []*node{server, home} {
		n.awaitPort("a 2222/tcp", "b", "")
		n.awaitNoFindings()
		n.cli("trace", client.address, "a:2222")
	}
	server.refuses(5, "its own LAN", "trace", "192.168.1.7", "192.0.2.1:27015/udp")
	home.refuses(5, "internal networks", "trace", "code-db-1", "a:2222")
	home.cli("trace", "code-git-1", "a:2222")
	agreeOnBoundProgram(server, home, client, gitNamespace)

	lost := client.keepsAsking("192.0.2.1:27015")
	for _, n := range []*node{server, home} {
		_ = n.stopAgent(syscall.SIGKILL) // the error is the signal
		n.startAgent()
		n.awaitReady()
		server.awaitPort("a 27015-27016/udp", "b", "")
	}
	if sent, missing := lost(); missing > 0 || !session.echoes(wait.Timeout) {
		t.Errorf("restarts of the agents have cut the session, or lost %d of %d datagrams", missing, sent)
	}

	project.compose("stop", "game")
	server.awaitPort("a 27015-27016/udp", "", cause.PortForward)
	project.compose("up", "-d", "--force-recreate", "game")
	client.gets("udp", "192.0.2.1:27015", "game 7000")

	restrictClients(server, home, client, in.newVisitor(78), git)
	if !session.echoes(wait.Timeout) {
		t.Error("the allow-list has cut the session of a listed client")
	}

	server.cli("port", "add", "2222/udp", "git:22", "--network", "code-back") // No program listens there.
	server.warnsOfOtherProtocol(client)
	server.cli("port", "rm", "27016/udp")
	client.getsNothing("udp", "192.0.2.1:27015")
	if session.echoes(time.Second) {
		t.Error("the session outlives its port")
	}
	if after := server.host.Run(t, "sh", "-c", "nft -t list ruleset 2>/dev/null | grep '{$' | sort; iptables -S; ip rule"); before != after {
		t.Errorf("before the ports the server had:\n%s\nand after them:\n%s", before, after)
	}
	home.eventually("nothing is left at home", func() error {
		if left := home.host.Run(t, "sh", "-c", "nft list ruleset; ip rule; ip route show table all"); strings.Contains(left, "forwarded ports") || strings.Contains(left, "table 147") {
			return errors.New(left)
		}
		return nil
	})
}

// agreeOnBoundProgram forwards a port to a program of git that is bound to an address at which the packets do not arrive.
// All commands must give the same reason.
func agreeOnBoundProgram(server, home *node, client visitor, gitNamespace string) {
	const address = "198.51.100.9"
	t := server.t
	home.host.Run(t, "nsenter", "--net="+gitNamespace, "ip", "address", "add", address+"/32", "dev", "lo")
	sshd.Start(t, sshd.Config{Netns: gitNamespace, Listen: address + ":23"})
	server.cli("port", "add", "2223", "git:23", "--network", "code-back")
	const reason = "the program listens only on " + address + ":23"
	server.awaitOutput(reason, "port", "ls", "-o", "json")
	server.awaitOutput(reason, "check")
	server.awaitOutput(reason, "trace", client.address, "a:2223")
	server.awaitOutput(reason, "trace", "b", "git.code-back:23")
	server.cli("port", "rm", "2223")
	home.host.Run(t, "nsenter", "--net="+gitNamespace, "ip", "address", "del", address+"/32", "dev", "lo")
}

// restrictClients gives the ports of TestForwardedPort allow-lists, which always name the client.
func restrictClients(server, home *node, client, stranger visitor, git *sshd.Server) {
	t := server.t
	session := stranger.ssh(git, "2222")
	server.forward("2222", "git:22", "--network", "code-back", "--allow-from", client.address)
	server.forward("2222", "git:22", "--network", "code-back")
	server.forward("27015-27016/udp", "game:7000-7001", "--allow-from", client.address)
	if session.echoes(time.Second) {
		t.Error("the session of a removed client goes on")
	}
	stranger.getsNothing("udp", "192.0.2.1:27016")
	client.gets("udp", "192.0.2.1:27016", "game 7001")
	home.awaitPort("a 2222/tcp", "b", "")
	for _, args := range [][]string{{"port", "ls"}, {"trace", client.address, "a:2222", "-o", "wide"}} {
		if out := server.cli(args...); !strings.Contains(out, client.address+"/32") {
			t.Errorf("%v lacks the allow-list:\n%s", args, out)
		}
	}
	home.refuses(5, "the public or LAN address of node b", "trace", "code-git-1", "a:2222")

	var trace api.Trace
	out, _ := server.run("trace", stranger.address, "a:27016/udp", "-o", "json") // It fails, because the trace has a cause.
	if err := json.Unmarshal([]byte(out), &trace); err != nil || trace.Cause == nil || trace.Cause.Code != cause.AllowFrom {
		t.Fatalf("the trace of an unlisted client: %v\n%s", err, out)
	}
	server.cli(strings.Fields(trace.Cause.Mend)[1:]...)
	stranger.gets("udp", "192.0.2.1:27016", "game 7001")
	client.gets("udp", "192.0.2.1:27016", "game 7001")
	server.forward("2222", "git:22", "--network", "code-back", "--allow-from", "any")
	stranger.ssh(git, "2222")
}

func (n *node) awaitNoFindings() {
	n.t.Helper()
	n.eventually("check on "+n.name+" finds nothing", func() error {
		if out, err := n.run("check"); err != nil {
			return fmt.Errorf("%w\n%s", err, out)
		}
		return nil
	})
}

// ssh logs in to a server at a port of 192.0.2.1.
func (c visitor) ssh(server *sshd.Server, port string) *echoSession {
	c.t.Helper()
	cmd, start := c.host.Command(server.Dir+"/ssh", "-p", port, "root@192.0.2.1", "cat")
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, start()); err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() {
		_ = cmd.Process.Kill() // it may have ended
		_ = cmd.Wait()         // the error is the signal
	})
	s := newEchoSession(c.t.Context(), in, out)
	if !s.echoes(wait.Timeout) {
		c.t.Fatal("ssh gets no session")
	}
	return s
}

// keepsAsking sends datagrams from new ports, one at a time, until the result is called.
func (c visitor) keepsAsking(to string) (stop func() (sent, missing int)) {
	done, ended := make(chan struct{}), make(chan struct{})
	var sent, missing int
	go func() {
		defer close(ended)
		for tick := time.Tick(5 * time.Millisecond); ; sent++ {
			select {
			case <-done:
				return
			case <-tick:
			}
			conn, err := c.dial("udp", to)
			if err == nil {
				_, err = askOn(conn, "?")
				if errors.Is(err, os.ErrDeadlineExceeded) { // a loaded machine may be late
					_ = conn.SetDeadline(time.Now().Add(10 * time.Second)) // the socket is open
					_, err = conn.Read(make([]byte, 100))
				}
				_ = conn.Close() // nothing is buffered
			}
			if err != nil {
				missing++
			}
		}
	}()
	return func() (int, int) {
		close(done)
		<-ended
		return sent, missing
	}
}

// TestForwardedPortOpensNothingElse has a server forge sources, through the tunnel and on a link.
func TestForwardedPortOpensNothingElse(t *testing.T) {
	t.Parallel()
	in := newLab(t)
	rack := in.newSite(1)
	rack.forwardTo(11)
	server, peer := in.newNode(nodeOptions{}).atSite(rack, 11), in.newNode(nodeOptions{}).atSite(rack, 12)
	site := in.newSwitch(in.newSite(10).router, "office", "192.168.5")
	home := in.newNode(nodeOptions{}).atSite(site, 13)
	client := in.newVisitor(77)
	// The peer checks reverse paths strictly, and its default route leads elsewhere.
	peer.host.Run(t, "sh", "-ec", "ip link add eth1 type veth peer name wan; ip link set eth1 up; ip link set wan up; ip address add 10.9.0.2/24 dev eth1; ip route add 192.0.2.77 via 10.9.0.1; sysctl -qw net.ipv4.conf.all.rp_filter=1")
	server.startAgent()
	server.cli("cluster", "init", "--network", testRange, "--allow-from", "none")
	for m, at := range map[*node]string{peer: "192.168.1.11", home: "192.0.2.1"} {
		m.startAgent()
		m.joinAt(server, at)
	}
	server.respond("here")
	peer.respond("near")
	home.respond("far")
	for port, target := range map[string]string{"8001": "here", "8002": "near", "8003": "far"} {
		server.forward(port, target+":7000")
		server.forward(port+"/udp", target+":7000")
		server.forward("127.0.0.1:1"+port, target+":7001")
		client.gets("tcp", "192.0.2.1:"+port, target+" 7000")
		client.gets("udp", "192.0.2.1:"+port, target+" 7000")
		client.getsNothing("tcp", "192.0.2.1:1"+port)
		if answer, err := server.host.Output(probe, "call", "127.0.0.1:1"+port); !strings.HasPrefix(answer, target+" 7001 ") {
			t.Errorf("at 127.0.0.1, port 1%s answers %.40q: %v", port, answer, err)
		}
		if answer, err := server.exec("here", "probe", "call", "192.168.1.11:"+port); !strings.HasPrefix(answer, target+" 7000 ") && target != "here" {
			t.Errorf("to a container, port %s answers %.40q: %v", port, answer, err)
		}
	}
	server.forward("private:8004", "far:7000")
	client.getsNothing("tcp", "192.0.2.1:8004")
	visitor{t, rack.router, "192.168.1.1"}.gets("tcp", "192.168.1.11:8004", "far 7000")
	refusesPorts(server, home)
	hidesNoVisitor(server, home, client)

	far, near := home.await("far", "attached").Address, peer.await("near", "attached").Address
	homeTransit, peerTransit := transitOf(far), transitOf(near)
	server.forges(map[string][]string{
		homeTransit + ":8003":  {"192.168.5.20", "192.168.1.12", far, near, "172.20.0.9"},
		homeTransit + ":8005":  {client.address},
		homeTransit + ":18003": {client.address},
		far + ":7000":          {client.address},
		peerTransit + ":8002":  {"10.9.0.7", "192.168.5.13", near, far},
		near + ":7000":         {client.address},
	})
	stranger := in.newNode(nodeOptions{}).atSite(rack, 66)
	stranger.host.Run(t, "ip", "route", "add", peerTransit, "via", "192.168.1.12")
	stranger.forges(map[string][]string{peerTransit + ":8002": {client.address, "192.168.1.66"}})
	client.forges(map[string][]string{"192.0.2.1:8002": {far}, "192.0.2.1:8003": {"192.168.5.20", near}})
	server.forges(map[string][]string{homeTransit + ":8003": {"198.51.100.9"}, peerTransit + ":8002": {"198.51.100.9"}})
	for id, m := range map[string]*node{"far": home, "near": peer} {
		var got string
		m.eventually("the genuine datagram arrives", func() error {
			got += m.received(id)
			if !strings.Contains(got, "198.51.100.9") {
				return fmt.Errorf("%s has %q", id, got)
			}
			return nil
		})
		if strings.Count(got, "from") != 1 {
			t.Errorf("%s has received forged datagrams: %s", id, got)
		}
	}
	saved := server.host.Run(t, "nft", "list", "ruleset")
	for _, m := range []*node{server, peer, home} {
		m.host.Run(t, "nft", "-c", "-f", writeConfig(t, "flush ruleset\n"+m.host.Run(t, "nft", "list", "ruleset")))
		m.host.Run(t, "nft", "flush", "ruleset")
	}
	client.gets("udp", "192.0.2.1:8002", "near 7000")
	client.gets("tcp", "192.0.2.1:8003", "far 7000")
	if !strings.Contains(saved, "forwarded ports") {
		t.Error("the rules that were loaded again lack the table")
	}
}

// hidesNoVisitor forwards ports to a program of a host, and to a container whose VPN connects after `port add`. Both would
// see a private address, so their public ports open only with --masquerade.
func hidesNoVisitor(server, home *node, client visitor) {
	home.background(home.host, probe, "respond", "program", "7100")
	masqueraded := client
	masqueraded.address = home.addExternal("program", "host", "7100")
	server.forward("private:8010", "program:7100")
	server.refuses(7, "add --masquerade", "port", "add", "8011", "program:7100", "--yes")
	server.forward("8011", "program:7100", "--masquerade")
	masqueraded.gets("tcp", "192.0.2.1:8011", "program 7100")
	reusesServiceName(server, home, masqueraded)

	home.respond("tunnelled")
	server.forward("8012/udp", "tunnelled:7000")
	client.gets("udp", "192.0.2.1:8012", "tunnelled 7000")
	const connectVPN = "ip link add vpn type veth peer name far; ip link set far up; ip link set vpn up; " +
		"ip address add 10.8.0.2/24 dev vpn; ip route add 0.0.0.0/1 dev vpn; ip route add 128.0.0.0/1 dev vpn"
	home.host.Run(home.t, "nsenter", "-n", "-t", fmt.Sprint(home.pidOf("tunnelled")), "sh", "-ec", connectVPN)
	server.awaitPort(server.name+" 8012/udp", home.name, cause.PortMasquerade)
	client.getsNothing("udp", "192.0.2.1:8012")
	server.refuses(7, "add --masquerade", "port", "add", "8013/udp", "tunnelled:7000", "--yes")
	fix := home.awaitFix(cause.PortMasquerade)
	server.forward(strings.Fields(strings.Split(fix, "`")[1])[3:]...)
	server.eventually("the masqueraded port answers", func() error { _, err := client.ask("udp", "192.0.2.1:8012"); return err })
	if ports, err := server.forwardedPorts(); err != nil || !ports[server.name+" 8012/udp"].HidesClients {
		server.t.Errorf("port ls does not say that the port hides its visitors: %v, %+v", err, ports)
	}
	for _, port := range []string{"8010", "8011", "8012/udp"} {
		server.cli("port", "rm", port)
	}
}

// reusesServiceName removes the external service behind port 8011 while the cluster has no leader, and adds another one of
// its name. The port stays closed until it is pinned anew.
func reusesServiceName(server, home *node, client visitor) {
	_ = server.stopAgent(syscall.SIGKILL) // The error is the signal.
	home.cli("service", "rm", "program", "--yes")
	_ = home.stopAgent(syscall.SIGKILL)
	home.startAgent()
	server.startAgent()
	home.awaitReady()
	server.awaitReady()
	removed := server.awaitFix(cause.PortForward)
	if !strings.Contains(removed, "--pin "+home.name+"/program") {
		server.t.Errorf("the fix does not pin the port anew: %s", removed)
	}

	client.address = home.addExternal("program", "host", "7100")
	server.forward("8014", "program:7100", "--masquerade")
	client.gets("tcp", "192.0.2.1:8014", "program 7100")
	server.cli("port", "rm", "8014")
	server.cli("port", "add", "8011", "program:7100", "--masquerade", "--yes")
	client.getsNothing("tcp", "192.0.2.1:8011")
	for _, m := range []*node{home, server} {
		m.awaitPort(server.name+" 8011/tcp", "", cause.PortForward)
	}
	ports, err := server.forwardedPorts()
	if err != nil {
		server.t.Fatal(err)
	}
	pinAnew := strings.Fields(strings.Split(ports[server.name+" 8011/tcp"].Problem.Mend, "`")[1])[3:]
	server.forward(pinAnew...)
	client.gets("tcp", "192.0.2.1:8011", "program 7100")
}

// refusesPorts tries the ports that must be refused.
func refusesPorts(server, home *node) {
	server.background(server.host, probe, "serve", ":8100")
	server.start("publisher", "publish", "8101:80")
	server.eventually("the program listens", func() error { _, err := server.host.Output(probe, "call", "127.0.0.1:8100"); return err })
	for _, refused := range [][]string{
		{"reserved", "22"}, {"reserved", "9640/udp"}, {"reserved", "20-25"}, {"probe (pid", "8100"}, {"publisher", "8101"}, {"already", "8000-8001"}, {"no interface", "192.0.2.1:8200"},
	} {
		server.refuses(7, refused[0], "port", "add", refused[1], "far")
	}
	server.refuses(2, "IPv4", "port", "add", "[::]:8200", "far")
	home.refuses(8, "type the command on node "+server.name, "port", "add", "8200", "far")
	home.refuses(8, "listen on "+home.name+", add --node "+home.name, "port", "add", "8200", "far", "--dry-run")
	home.refuses(8, "type the command on node "+server.name, "port", "rm", "8000")
	server.runContainer(testx.Run{ID: "late", Labels: networked("publish", "8001:80")})
	server.await("late", "rejected")
}

// transitOf returns the transit address of the node with a container's address, in the default plan of subnets.
func transitOf(container string) string {
	a := netip.MustParseAddr(container).As4()
	return netip.AddrFrom4([4]byte{a[0], a[1], a[2] | 3, 255}).String()
}

func (m *node) forges(sources map[string][]string) { visitor{t: m.t, host: m.host}.forges(sources) }

// forges sends to each port a datagram from each source, which the responder records.
func (c visitor) forges(sources map[string][]string) {
	c.t.Helper()
	d := net.Dialer{Control: func(_, _ string, raw syscall.RawConn) (err error) {
		control := raw.Control(func(fd uintptr) { err = syscall.SetsockoptInt(int(fd), syscall.SOL_IP, syscall.IP_TRANSPARENT, 1) })
		return errors.Join(control, err)
	}}
	for to, list := range sources {
		for _, from := range list {
			d.LocalAddr = &net.UDPAddr{IP: net.ParseIP(from)}
			if err := c.host.Do(func() error {
				conn, err := d.Dial("udp4", to)
				if err == nil {
					_, err = fmt.Fprintf(conn, "!from %s to %s; ", from, to)
					err = errors.Join(err, conn.Close())
				}
				return err
			}); err != nil {
				c.t.Fatal(err)
			}
		}
	}
}

// received returns the recorded datagrams of `probe respond` since the last call.
func (m *node) received(id string) (text string) {
	inside(m.t, m.pidOf(id), func() error {
		conn, err := net.Dial("tcp4", "127.0.0.1:7099")
		if err != nil {
			return err
		}
		defer conn.Close()
		if _, err = fmt.Fprintln(conn, "received"); err == nil {
			text, err = askOn(conn, "")
		}
		return err
	})
	return text
}

// warnsOfOtherProtocol restricts and removes 2222/tcp while 2222/udp is open. It then adds the port again, and removes
// both by their number.
func (n *node) warnsOfOtherProtocol(client visitor) {
	n.t.Helper()
	add := []string{"port", "add", "2222", "git:22", "--network", "code-back", "--allow-from", client.address}
	if out := n.cli(add...); strings.Contains(out, "anyone") {
		n.t.Errorf("a port with an allow-list is for anyone:\n%s", out)
	}
	if out := n.cli(append(add, "-o", "json")...); !strings.Contains(out, "port 2222/udp leads to git too") {
		n.t.Errorf("port add does not warn of the UDP port:\n%s", out)
	}
	var removed api.PortForward
	out := n.cli("port", "rm", "2222/tcp", "-o", "json")
	if err := json.Unmarshal([]byte(out), &removed); err != nil || removed.Warning == nil {
		n.t.Fatalf("port rm does not warn of the UDP port: %v\n%s", err, out)
	}
	n.cli(add...)
	n.cli("port", "rm", "2222")
	if left := n.cli("port", "ls", "-o", "name"); strings.Contains(left, "2222/") {
		n.t.Errorf("`port rm 2222` has left a port of that number:\n%s", left)
	}
}
