package integration

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx"
)

// tunnels counts the WireGuard interfaces of this process.
var tunnels atomic.Int64

// newSiteNode is newNode for a host that can have a tunnel. The interface has a name of its
// own, for all hosts of a test share the directory by which such ones are set up.
func newSiteNode(t testing.TB, lan *testx.LAN, host int, o nodeOptions) *node {
	t.Helper()
	name := fmt.Sprintf("wg%d-%d", os.Getpid(), tunnels.Add(1))
	lan.Hosts[host].WireGuard(t, name)
	o.config += fmt.Sprintf("\n[tunnel]\ninterface = %q", name)
	return newNode(t, lan, host, o)
}

// firstReply returns how long it took until addr answered the container.
func (n *node) firstReply(id, addr string) time.Duration {
	n.t.Helper()
	began := time.Now()
	n.eventually(id+" reaches "+addr, func() error {
		out, err := n.exec(id, "ping", "-c", "1", "-W", "1", addr)
		if err != nil {
			return fmt.Errorf("%w: %s\n%s", err, out, n.cli("route", "ls", "-o", "wide"))
		}
		return nil
	})
	return time.Since(began)
}

// paths returns the path to each other node as `route ls` shows it.
func (n *node) paths() map[string]string {
	n.t.Helper()
	var list struct {
		Items []struct{ Destination, Node, Path, State string }
	}
	if err := json.Unmarshal([]byte(n.cli("route", "ls", "-o", "json")), &list); err != nil {
		n.t.Fatal(err)
	}
	out := map[string]string{}
	for _, r := range list.Items {
		if r.Path != "" && !strings.Contains(r.Destination, ":") { // IPv6 has paths of its own
			out[r.Node] = r.Path + " " + r.State
		}
	}
	return out
}

func (n *node) takes(path string, to ...*node) {
	n.t.Helper()
	for _, o := range to {
		n.eventually(fmt.Sprintf("%s reaches %s: %s", n.name, o.name, path), func() error {
			if got := n.paths()[o.name]; got != path+" ok" {
				return fmt.Errorf("it is %q", got)
			}
			return nil
		})
	}
}

// awaitTunnels waits until each node reaches each other one through the tunnel. A join returns
// before the new node's handshakes with the other nodes are done.
func awaitTunnels(nodes []*node) {
	nodes[0].t.Helper()
	for _, from := range nodes {
		for _, to := range nodes {
			if to != from {
				from.takes("tunnel", to)
			}
		}
	}
}

// TestBehindNAT: machines at home join with the token that all use. They follow a server, are
// asked by it like any other node, and reach each other by a relay; when that one dies another
// takes its place.
func TestBehindNAT(t *testing.T) {
	t.Parallel()
	lan := testx.NewSites(t, 5, 3, 4)
	nodes := make([]*node, 5)
	for i := range nodes {
		nodes[i] = newSiteNode(t, lan, i, nodeOptions{})
	}
	a, b, d, e := nodes[0], nodes[1], nodes[3], nodes[4]
	a.startAgent("--init")
	a.awaitReady()
	first := a.start("ca")
	for _, n := range nodes[1:] {
		n.startAgent()
		began := time.Now()
		n.join(a, a.token())
		n.start("c" + n.name)
		n.firstReply("c"+n.name, first.Address)
		t.Logf("%s: from `cluster join` to the first reply %s", n.name, time.Since(began).Round(time.Millisecond))
	}
	for _, n := range []*node{a, b} {
		n.eventually("both homes answer "+n.name, func() error {
			out, err := n.run("node", "ls", "-o", "wide")
			if err != nil || strings.Count(out, "ready") != 5 {
				return fmt.Errorf("%w\n%s", err, out)
			}
			return nil
		})
	}
	homeLine := newWiretap(t, lan.Outside, "port4")
	a.servePages("ca")
	homeLine.wantNever(d.host, "192.0.2.1", d.readPages("cd", "ca", a)...)

	a.cli("node", "drain", "d")
	a.cli("node", "drain", "d", "--off")
	ce := e.await("ce", "attached")
	took := d.firstReply("cd", ce.Address)
	t.Logf("between two homes after %s", took.Round(time.Millisecond))
	d.takes("relay", e)
	e.takes("relay", d)
	a.wantHops(t, "relay", []string{"cd", "d", "ca"}, []string{"ce", "e", "ca", "a"})

	// A router that forgets, and chooses other ports from then on: nobody outside knows them.
	began := time.Now()
	lan.Routers[3].Run(t, "nft", "flush chain ip home out; add rule ip home out oifname wan meta l4proto { tcp, udp } masquerade to :20000-30000; add rule ip home out oifname wan masquerade")
	lan.Routers[3].Run(t, "conntrack", "-F")
	cd := d.await("cd", "attached")
	a.firstReply("ca", cd.Address)
	t.Logf("a home's router has chosen other ports: reached again after %s", time.Since(began).Round(time.Millisecond))

	relay := map[string]*node{"a": a, "b": b, "c": nodes[2]}[b.relay()]
	if relay == nil {
		t.Fatalf("the relay is %q", b.relay())
	}
	relay.host.Run(t, "ip", "link", "set", "eth0", "down")
	took = d.firstReply("cd", ce.Address)
	t.Logf("%s, the relay, died: by %s after %s", relay.name, d.relay(), took.Round(time.Millisecond))
}

// relay returns the name of the node by which those reach each other that cannot be called.
func (n *node) relay() string {
	n.t.Helper()
	for line := range strings.Lines(n.cli("cluster", "set")) {
		if f := strings.Fields(line); len(f) == 2 && f[0] == "relay" {
			return f[1]
		}
	}
	return ""
}

// forgetPeers has the tunnel begin anew with everybody, as a reboot does.
func (n *node) forgetPeers() {
	n.t.Helper()
	c, err := net.Dial("unix", "/var/run/wireguard/"+n.tunnelName()+".sock")
	if err != nil {
		n.t.Fatal(err)
	}
	defer c.Close()
	if _, err := io.WriteString(c, "set=1\nreplace_peers=true\n\n"); err != nil {
		n.t.Fatal(err)
	}
	if reply, _ := bufio.NewReader(c).ReadString('\n'); reply != "errno=0\n" {
		n.t.Fatalf("the tunnel keeps its peers: %q", reply)
	}
}

// tunnelName is that of the node's interface to other links.
func (n *node) tunnelName() string {
	n.t.Helper()
	for line := range strings.Lines(n.host.Run(n.t, "ip", "-o", "link")) {
		if f := strings.Fields(line); len(f) > 1 && strings.HasPrefix(f[1], "wg") {
			return strings.TrimSuffix(f[1], ":")
		}
	}
	n.t.Fatal("no tunnel")
	return ""
}

// TestEncryptAlways: a switch with public addresses sees no page by default, and sees it with encrypt=remote. Once all
// is to be encrypted, no packet of a container passes the switch in plain text, whatever breaks.
func TestEncryptAlways(t *testing.T) {
	t.Parallel()
	lan := testx.NewLAN(t, 2)
	a, b := newSiteNode(t, lan, 0, nodeOptions{sharedSwitch: true}), newSiteNode(t, lan, 1, nodeOptions{mode: "routed"})
	onSwitch := newWiretap(t, lan.Outside, "port2")
	a.startAgent("--init")
	a.awaitReady()
	b.startAgent()
	b.join(a, a.token())
	ea, eb := a.start("ca"), b.start("cb")
	b.servePages("cb")
	onSwitch.wantNever(a.host, "192.0.2.2", a.readPages("ca", "cb", b)...)
	a.takes("tunnel", b)

	a.cli("cluster", "set", "encrypt=remote")
	a.takes("direct", b)
	b.takes("direct", a)
	a.asker("ca").becomes(b.dnsName(), "192.0.2.2")
	page := a.readPages("ca", "cb", b)[0]
	a.eventually("encrypt=remote shows the page on the switch", func() error {
		if !onSwitch.holds(page) {
			return errorText("the wiretap lacks " + page)
		}
		return nil
	})

	capture := func() {
		lan.Outside.Run(t, "nft", "add table bridge capture; delete table bridge capture; add table bridge capture; add chain bridge capture f { type filter hook prerouting priority 0; }; add rule bridge capture f ip saddr 172.16.0.0/12 counter; add rule bridge capture f ip daddr 172.16.0.0/12 counter")
	}
	plain := func() string {
		var seen []string
		for line := range strings.Lines(lan.Outside.Run(t, "nft", "list", "chain", "bridge", "capture", "f")) {
			if strings.Contains(line, "counter") && !strings.Contains(line, "packets 0 ") {
				seen = append(seen, strings.TrimSpace(line))
			}
		}
		return strings.Join(seen, "; ")
	}
	const hostAddress = "192.0.2.1"
	a.host.Run(t, "ping", "-c", "1", "-w", "30", "-I", hostAddress, eb.Address)
	capture()
	lost := a.pinging("ca", eb.Address)
	a.cli("cluster", "set", "encrypt=always")
	a.takes("tunnel", b)
	b.takes("tunnel", a)
	wantNoLoss(t, "from the link to the tunnel", lost)
	if plain() == "" {
		t.Error("the capture has not seen the plain packets of before")
	}
	time.Sleep(3 * time.Second) // the next round of routes
	capture()
	a.host.Run(t, "ping", "-c", "1", "-w", "30", eb.Address)
	if out, err := a.host.Output("ping", "-c", "1", "-W", "1", "-I", hostAddress, eb.Address); err == nil {
		t.Errorf("the tunnel accepts the host's own address, to which replies go in plain text:\n%s", out)
	}
	there, back := a.pinging("ca", eb.Address), b.pinging("cb", ea.Address)
	restart := func(n *node) {
		n.startAgent()
		n.awaitReady()
	}
	for _, fault := range []struct {
		name string
		do   func()
	}{
		{"routes flushed", func() { a.host.Run(t, "ip", "route", "flush", "proto", "147") }},
		{"nftables flushed", func() { a.host.Run(t, "nft", "flush", "ruleset") }},
		{"the tunnel down", func() { a.host.Run(t, "ip", "link", "set", a.tunnelName(), "down") }},
		{"the tunnel without its address", func() { b.host.Run(t, "ip", "address", "flush", "dev", b.tunnelName()) }},
		{"the tunnel without peers", a.forgetPeers},
		{"the peer away", func() {
			b.host.Run(t, "ip", "link", "set", "eth0", "down")
			time.Sleep(2 * time.Second)
			b.host.Run(t, "ip", "link", "set", "eth0", "up")
			b.host.Run(t, "ip", "route", "replace", "default", "via", "192.0.2.254")
		}},
		{"agent dead", func() { _ = a.stopAgent(9) }},
		{"agent dead, routes flushed", func() { a.host.Run(t, "ip", "route", "flush", "proto", "147") }},
		{"agent dead, the tunnel down", func() { a.host.Run(t, "ip", "link", "set", a.tunnelName(), "down") }},
		{"agent back", func() { restart(a) }},
		{"the peer's agent dead, its routes flushed", func() {
			_ = b.stopAgent(9)
			b.host.Run(t, "ip", "route", "flush", "proto", "147")
		}},
		{"the peer's agent back", func() { restart(b) }},
	} {
		fault.do()
		time.Sleep(2 * time.Second)
		if seen := plain(); seen != "" {
			t.Errorf("%s: plain packets on the switch: %s", fault.name, seen)
			capture()
		}
	}
	a.firstReply("ca", eb.Address)
	_, lostThere := there()
	_, lostBack := back()
	if lostThere+lostBack == 0 {
		t.Error("no ping was lost, so none met a fault")
	}
}
