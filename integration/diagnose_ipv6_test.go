package integration

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/testx"
)

// outsideIPv6 is behind the router of connectLANIPv6.
const outsideIPv6 = "2001:db8:1::1"

// connectLANIPv6 gives host i of a LAN the address 2001:db8::(i+1) and a default route.
func connectLANIPv6(t testing.TB, lan *testx.LAN) {
	t.Helper()
	lan.Outside.Run(t, "sh", "-ec", "ip address add 2001:db8::fe/64 dev lan nodad; ip address add "+outsideIPv6+" dev lo")
	for i, host := range lan.Hosts {
		host.Run(t, "sh", "-ec", fmt.Sprintf("ip address add 2001:db8::%d/64 dev eth0 nodad; ip -6 route add default via 2001:db8::fe", i+1))
	}
}

// newDualStackPair starts a cluster with IPv6 on: node a in bridge mode and node b in routed mode.
func newDualStackPair(t *testing.T, lan *testx.LAN) (a, b *node) {
	t.Helper()
	a, b = newSiteNode(t, lan, 0, nodeOptions{mode: "bridge"}), newSiteNode(t, lan, 1, nodeOptions{mode: "routed"})
	a.startAgent()
	a.cli("cluster", "init", "--network", testRange, "--ipv6", "--ipv6-prefix", clusterPrefix.String())
	a.awaitReady()
	b.startAgent()
	b.join(a, a.token())
	return a, b
}

// awaitOutput waits until a command's output or error has a text.
func (n *node) awaitOutput(want string, args ...string) {
	n.t.Helper()
	n.eventually(fmt.Sprintf("%q on %s says %q", args, n.name, want), func() error {
		if out, err := n.run(args...); !strings.Contains(fmt.Sprint(out, err), want) {
			return errors.Join(errors.New(out), err)
		}
		return nil
	})
}

// awaitFinding waits until check has exactly one finding, with this code and text, and returns it.
func (n *node) awaitFinding(code, text string) (found api.CheckFinding) {
	n.t.Helper()
	n.eventually(fmt.Sprintf("check on %s finds %s", n.name, code), func() error {
		out, _ := n.run("check", "-o", "json") // findings make it fail
		var r api.CheckReport
		if err := json.Unmarshal([]byte(out), &r); err != nil || len(r.Items) != 1 || r.Items[0].Code != code || !strings.Contains(r.Items[0].Message, text) {
			return errors.Join(errors.New(out), err)
		}
		found = r.Items[0]
		return nil
	})
	n.t.Logf("%s: %s\n  fix: %s", code, found.Message, found.Mend)
	return found
}

// tracesClean wants every hop of a trace to be OK.
func (n *node) tracesClean(args ...string) {
	n.t.Helper()
	out, err := n.run(slices.Concat([]string{"trace"}, args)...)
	if err != nil || strings.Contains(out, " WARN ") {
		n.t.Errorf("trace %s: %v\n%s", args, err, out)
	}
}

// TestDiagnoseIPv6: names, ping, trace and check in a healthy cluster with IPv6, and a program that
// listens on IPv4 only.
func TestDiagnoseIPv6(t *testing.T) {
	t.Parallel()
	lan := testx.NewLAN(t, 2)
	connectLANIPv6(t, lan)
	a, b := newDualStackPair(t, lan)
	a.runContainer(testx.Run{ID: "web", Image: testx.ProbeName, Labels: networked("publish", "8080:80"), Args: []string{"probe", "serve", ":80"}})
	web, db := mappedAddr(a.await("web", "attached").Address), mappedAddr(b.start("db", "aaaa", "true", "aliases", "sql").Address)
	a.start("client")
	b.start("small", "aaaa", "true", "mtu", "1200")

	a.awaitOutput(db, "dns", "query", "sql", "AAAA")
	a.awaitOutput("db.default.stellar.internal", "dns", "query", db)
	b.awaitOutput("web.default.stellar.internal", "dns", "query", web)
	for _, name := range []string{"web", "small"} { // one lacks the label, the other the address
		a.awaitOutput("has no AAAA (hint: a container needs the label", "dns", "query", name, "AAAA")
	}
	a.awaitOutput("1 received", "ping", "-6", "-c", "1", "db", "--from", "web")
	if out, err := a.exec("client", "ping", "-6", "-c", "1", "db"); err != nil {
		t.Errorf("a container pings a name by IPv6: %v\n%s", err, out)
	}
	for _, args := range []string{"-6 b", "-6 b --from db", web + " --from db", outsideIPv6 + " --from db"} {
		a.awaitOutput("56(104) bytes of data.\n64 bytes from ", append([]string{"ping", "-c", "1"}, strings.Fields(args)...)...)
	}
	a.refuses(7, "has no IPv6 address: the MTU is 1200", "ping", "-6", "-c", "1", "small")
	a.refuses(2, "cannot use the IPv4 address", "trace", web, "192.0.2.2")
	for _, args := range []string{"web db", "-6 web db --probe", "-6 web client", "-6 a db", web + " " + outsideIPv6} {
		a.tracesClean(strings.Fields(args)...)
	}
	a.refuses(5, "ipv6-container: container default/small has no IPv6 address: the MTU is 1200", "trace", "-6", "web", "small")
	a.awaitOutput("no findings", "check")
	b.awaitFinding("ipv6-container", "the MTU is 1200")

	a.runContainer(testx.Run{ID: "old", Image: testx.ProbeName, Labels: networked("publish", "8081:81"), Args: []string{"probe", "serve4", ":81"}})
	fix := a.awaitFinding("ipv4-only", "listens on IPv4 only at port 81").Mend
	if _, err := a.containerd.Ctr("containers", "label", "old", fix[strings.LastIndexByte(fix, ' ')+1:]); err != nil {
		t.Fatal(err)
	}
	a.awaitOutput("no findings", "check")

	_ = a.stopAgent(syscall.SIGKILL) // the error is the signal
	if out, err := a.exec("client", "ping", "-6", "-c", "1", "db"); err != nil {
		t.Errorf("without the agent: %v\n%s", err, out)
	}
	a.returns()
	a.cli("cluster", "set", "ipv6=off")
	b.awaitOutput("has no AAAA", "dns", "query", "db", "AAAA")
	a.refuses(7, "IPv6 is off in this cluster", "ping", "-6", "db")
	a.cli("cluster", "set", "ipv6=on", "--yes")
	b.awaitOutput(db, "dns", "query", "db", "AAAA", "--container", "db")
}
