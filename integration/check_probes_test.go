package integration

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/testx"
)

func (n *node) checkReport(args ...string) (r api.CheckReport) {
	n.t.Helper()
	out, err := n.run(append([]string{"check", "-o", "json"}, args...)...)
	if notJSON := json.Unmarshal([]byte(out), &r); notJSON != nil {
		n.t.Fatalf("check: %v\n%s", errors.Join(err, notJSON), out)
	}
	return r
}

// clean returns an error unless the report has no finding, and all probes were sent.
func clean(r api.CheckReport) error {
	if len(r.Items)+len(r.Unprobed) > 0 {
		return fmt.Errorf("findings %+v, not checked: %q", r.Items, r.Notes)
	}
	return nil
}

// wantOnly returns the one finding of a report, which must have the code and the subject.
func wantOnly(t testing.TB, r api.CheckReport, code, subject string) api.CheckFinding {
	t.Helper()
	if len(r.Items) != 1 || r.Items[0].Code != code || r.Items[0].Subject != subject {
		t.Fatalf("want only %s of %s, got %+v", code, subject, r.Items)
	}
	return r.Items[0]
}

// lookUp asks a container's DNS server for a name.
func (n *node) lookUp(id, name, want string) error {
	out, err := n.exec(id, "timeout", "2", "nslookup", "-type=a", name+".stellar.internal")
	if !strings.Contains(out, want+"\n") && !strings.HasSuffix(out, want) {
		return errors.Join(err, fmt.Errorf("%s looks up %s: %s", id, name, out))
	}
	return nil
}

// connects reports whether a container's TCP handshake gets to an address, which refuses it.
func (n *node) connects(id, addr string) (err error) {
	inside(n.t, n.pidOf(id), func() error {
		_, err = net.DialTimeout("tcp4", netip.AddrPortFrom(netip.MustParseAddr(addr), 9).String(), time.Second)
		return nil
	})
	if errors.Is(err, syscall.ECONNREFUSED) {
		return nil
	}
	return fmt.Errorf("%s to %s: %w", id, addr, err)
}

// dropUnreadably drops packets at a hook in a way that check cannot read from the rules: by their mark.
func (n *node) dropUnreadably(hook, match string) (remove func()) {
	return n.filter(hook, match+" meta mark set 7; add rule ip conn c meta mark 7 drop")
}

// TestCheckProbes: check finds drops without a known cause, also from a node that is no server. Its
// temporary endpoints take no lease and no container's address, and end with the agent.
func TestCheckProbes(t *testing.T) {
	t.Parallel()
	lan := testx.NewLAN(t, 2)
	a, b := newNode(t, lan, 0, nodeOptions{mode: "bridge"}), newNode(t, lan, 1, nodeOptions{mode: "routed"})
	nodes := []*node{a, b}
	a.startAgent("--init")
	a.awaitReady()
	b.startAgent()
	b.cli("cluster", "join", a.address(), "--follow", "--token-file", writeConfig(t, a.token("--role", "node")))
	b.awaitReady()
	a.cli("network", "create", "front", "--subnet", "10.77.0.0/16")
	b.eventually("check finds nothing", func() error { return clean(b.checkReport("--all-nodes")) })
	before := bareAll(nodes)
	if err := clean(b.checkReport()); err != nil || !slices.Equal(bareAll(nodes), before) {
		t.Errorf("%v; the nodes have %+v, and had %+v", err, bareAll(nodes), before)
	}
	b.refuses(8, "type the command on node a", "connectivity", "test")
	if web := a.start("web"); web.Address != "172.16.0.2" {
		t.Errorf("after the checks, the first container gets %s", web.Address)
	}
	b.refuses(8, "type the command on node a", "node", "rm", "-y", "a") // not the advice for the last voter
	db := b.start("db")

	remove := a.dropUnreadably("forward", "ip saddr 10.77.0.0/16")
	if f := wantOnly(t, b.checkReport(), "packets-lost", "a"); !strings.Contains(f.Message, "network front") {
		t.Errorf("%+v", f)
	}
	remove()

	findsOneWayFirewall(t, a)
	ignoresContainersFirewall(a, db.Address)
	probesFullNetwork(t, a, b)

	remove = a.dropUnreadably("input", "tcp dport 53")
	if f := wantOnly(t, a.checkReport(), "dns-unreachable", "a"); !strings.Contains(f.Message, "53/tcp") {
		t.Errorf("%+v", f)
	}
	wantFailed(t, "no DNS by TCP", a.connectivity(5), "a→a dns")
	if out, err := a.run("trace", "web", "db", "--probe", "-o", "json"); exitCode(err) != 5 || !strings.Contains(out, `"code": "dns-unreachable"`) {
		t.Errorf("trace: %v\n%s", err, out)
	}
	remove()

	remove = a.filter("input", "udp dport 53 drop")
	if out, err := a.run("trace", "web", "db"); exitCode(err) != 5 || !strings.Contains(err.Error(), "udp dport 53 accept") {
		t.Errorf("trace: %v\n%s", err, out)
	}
	// The probes now wait for their timeouts. A container that asks for their address gets it.
	checks := make(chan struct{})
	runCheck := func() {
		go func() {
			_, _ = a.run("check") // it has a finding
			checks <- struct{}{}
		}()
		a.awaitTemporaryEndpoint()
	}
	runCheck()
	fixed := a.start("fixed", "ip", "172.16.3.254")
	b.eventually("the container has the address", func() error { return b.connects("db", fixed.Address) })
	<-checks
	before = bareAll(nodes)
	runCheck()
	_ = a.stopAgent(syscall.SIGKILL) // the error is the signal
	<-checks
	remove()
	a.startAgent()
	a.awaitReady()
	wantBare(t, "the agent is killed during a check", nodes, before)

	a.runContainer(testx.Run{ID: "typo", Labels: networked("network", "frnt")})
	a.await("typo", "rejected")
	if f := wantOnly(t, a.checkReport(), "endpoint", "default/typo"); !strings.Contains(f.Message, "frnt") {
		t.Errorf("%+v", f)
	}

	// Without a leader, the DNS server is still probed.
	_ = a.stopAgent(syscall.SIGKILL) // the error is the signal
	b.dropUnreadably("input", "udp dport 53")
	if r := b.checkReport(); !slices.ContainsFunc(r.Items, func(f api.CheckFinding) bool { return f.Code == "dns-unreachable" }) {
		t.Errorf("%+v", r)
	}
}

// findsOneWayFirewall: conntrack on a misses the TCP packets from b's containers. So a SYN of web passes, and its ACK is invalid.
func findsOneWayFirewall(t *testing.T, a *node) {
	a.host.Run(t, "nft", `table ip oneway {
		chain raw { type filter hook prerouting priority raw; ip saddr 172.16.4.0/22 ip protocol tcp notrack; }
		chain strict { type filter hook forward priority 0; ct state invalid drop; }
	}`)
	defer a.host.Run(t, "nft", "delete table ip oneway")
	var commands sync.WaitGroup
	defer commands.Wait()
	commands.Go(func() { a.refuses(5, "packets-lost", "trace", "web", "db") })
	commands.Go(func() { a.refuses(5, "paths failed", "connectivity", "test") })
	wantOnly(t, a.checkReport(), "packets-lost", "b")
}

// ignoresContainersFirewall: a filter for TCP to one container fails no path between the nodes.
func ignoresContainersFirewall(a *node, container string) {
	defer a.filter("forward", "ip daddr "+container+" tcp dport 9 reject with icmp type admin-prohibited")()
	a.connectivity(0)
}

// probesFullNetwork: a, which reserves a gateway, lends the last address of its subnet. b has room for no further endpoint, so a container stands in.
func probesFullNetwork(t *testing.T, a, b *node) {
	a.cli("network", "create", "crowded", "--subnet", "10.78.0.0/24", "--subnet-prefix", "29")
	fill := func(n *node, count int) (addrs []netip.Addr) {
		for i := range count {
			addrs = append(addrs, netip.MustParseAddr(n.start(fmt.Sprint("full-", n.name, i), "network", "crowded").Address))
		}
		return addrs
	}
	last, standIn := fill(a, 5)[4].Next(), fill(b, 6)[0]
	b.eventually("check sends all probes", func() error { return clean(b.checkReport("--all-nodes")) })
	defer a.dropUnreadably("forward", "ip saddr 10.78.0.0/24 ip protocol tcp")()
	found := fmt.Sprint(a.checkReport("--all-nodes").Items)
	for _, target := range []netip.Addr{last, standIn} {
		if !strings.Contains(found, "probe to "+target.String()+" ") {
			t.Errorf("no lost probe to %s: %s", target, found)
		}
	}
}
