package integration

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"
	"github.com/vishvananda/netns"

	"stellar.io/stellar/internal/linux/nsx"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

// asker asks the DNS server of a node from inside a container, by one socket.
type asker struct {
	n       *node
	pid     int    // of the container
	gateway string // its DNS server
	c       *dns.Conn
}

// asker returns one for a container that is attached.
func (n *node) asker(id string) *asker {
	n.t.Helper()
	var d struct {
		PID     int
		Gateway string
	}
	// An endpoint that CNI attached has no pid until the agent has seen the task.
	n.eventually(id+" has a pid", func() error {
		if err := json.Unmarshal([]byte(n.cli("endpoint", "inspect", id, "-o", "json")), &d); err != nil {
			n.t.Fatal(err)
		}
		if d.PID == 0 {
			return errorText("inspect shows none")
		}
		return nil
	})
	// On a node with a bridge, the server has the bridge's address for all networks.
	if out, err := n.host.Output("ip", "-4", "-brief", "address", "show", "stellar0"); err == nil {
		d.Gateway, _, _ = strings.Cut(strings.Fields(out)[2], "/")
	}
	return (&asker{n: n, pid: d.PID, gateway: d.Gateway}).another()
}

// another asks by a socket of its own.
func (a *asker) another() *asker {
	b := *a
	inside(a.n.t, a.pid, func() error {
		c, err := net.Dial("udp", a.gateway+":53")
		b.c = &dns.Conn{Conn: c}
		return err
	})
	a.n.t.Cleanup(func() { b.c.Close() })
	return &b
}

// ask returns the sorted addresses of a name, and an error for whatever is not NOERROR.
func (a *asker) ask(name string) (addrs []string, err error) {
	m := new(dns.Msg).SetQuestion(name+".", dns.TypeA)
	if err := errors.Join(a.c.SetDeadline(time.Now().Add(5*time.Second)), a.c.WriteMsg(m)); err != nil {
		return nil, err
	}
	r, err := a.c.ReadMsg()
	if err != nil {
		return nil, err
	}
	if r.Id != m.Id || r.Rcode != dns.RcodeSuccess {
		return nil, fmt.Errorf("%s: %s", name, dns.RcodeToString[r.Rcode])
	}
	for _, rr := range r.Answer {
		if x, ok := rr.(*dns.A); ok {
			addrs = append(addrs, x.A.String())
		}
	}
	slices.Sort(addrs)
	return addrs, nil
}

// becomes waits until a name has these addresses, and returns how long that took. Without
// any the name may have gone.
func (a *asker) becomes(name string, want ...string) time.Duration {
	a.n.t.Helper()
	began := time.Now()
	a.n.eventually(fmt.Sprintf("%s is %v", name, want), func() error {
		got, err := a.ask(name)
		if slices.Equal(got, want) && (err == nil || len(want) == 0 && strings.Contains(err.Error(), "NXDOMAIN")) {
			return nil
		}
		return fmt.Errorf("%v %w", got, err)
	})
	return time.Since(began)
}

// always asks for a name 1,000 times a second until the returned function is called, which
// returns the worst time and fails the test for each other answer.
func (a *asker) always(name, want string) (stop func() (asked int, worst time.Duration)) {
	end := make(chan struct{})
	var tasks sync.WaitGroup
	var asked int
	var worst time.Duration
	tasks.Go(func() {
		tick := time.NewTicker(time.Millisecond)
		defer tick.Stop()
		for {
			select {
			case <-end:
				return
			case <-tick.C:
			}
			began := time.Now()
			got, err := a.ask(name)
			if asked++; err != nil || !slices.Equal(got, []string{want}) {
				a.n.t.Errorf("question %d: %v %v", asked, got, err)
				return
			}
			worst = max(worst, time.Since(began))
		}
	})
	return func() (int, time.Duration) {
		close(end)
		tasks.Wait()
		return asked, worst
	}
}

const inDefault = ".default.stellar.internal"

// TestNames: containers know each other by name on every node, in both modes; the agent's
// death and absence are not noticed; a dead machine's containers keep their names,
// and give way to their replicas until it is back.
func TestNames(t *testing.T) {
	t.Parallel()
	nodes := startClusterOf(t, 3, nodeOptions{})
	a, b := nodes[0], nodes[1]
	idA, idB := unique("ask"), unique("answer")
	here, there := a.start(idA, "service", "web"), b.start(idB, "service", "web")
	both := slices.Sorted(slices.Values([]string{here.Address, there.Address}))
	asks := a.asker(idA)
	t.Logf("the name of a container on another node: after %s", asks.becomes(idB+inDefault, there.Address))
	asks.becomes(b.name+".node.stellar.internal", "192.0.2.2")
	if out, err := a.exec(idA, "nslookup", idB+inDefault, "172.16.0.1"); a.mode != "routed" && (err != nil || !strings.Contains(out, there.Address)) {
		t.Errorf("nslookup in the container: %v\n%s", err, out)
	}

	stop := asks.always(idB+inDefault, there.Address)
	for range 3 {
		_ = a.stopAgent(syscall.SIGKILL)
		a.startAgent()
	}
	asked, worst := stop()
	t.Logf("agent killed three times: %d questions, %s at most", asked, worst)

	_ = b.stopAgent(syscall.SIGKILL) // takes nothing away: its port refuses
	time.Sleep(3 * time.Second)
	if got, err := asks.ask("web" + inDefault); err != nil || !slices.Equal(got, both) {
		t.Errorf("with its agent dead web is %v, %v; want %v", got, err, both)
	}
	// A link that goes down would take its routes along, and without an agent the containers would then stay unreachable.
	b.host.Run(t, "nft", "table ip off { chain in { type filter hook prerouting priority -400; iifname eth0 drop; }; }")
	t.Logf("its machine dead: its replica is gone after %s", asks.becomes("web"+inDefault, here.Address))
	asks.becomes(idB+inDefault, there.Address)
	b.host.Run(t, "nft", "delete table ip off")
	t.Logf("back after %s", asks.becomes("web"+inDefault, both...))
}

// TestServices: a service's name answers with the containers that are ready, wherever they run;
// names can be set by hand. The same cluster serves the checks of containers' identities.
func TestServices(t *testing.T) {
	t.Parallel()
	need.Programs(t, "conntrack")
	nodes := startClusterOf(t, 2, nodeOptions{})
	a, b := nodes[0], nodes[1]
	idA, one, two, plain := unique("ask"), unique("one"), unique("two"), unique("plain")
	a.start(idA)
	asks := a.asker(idA)
	web := "web" + inDefault
	first := a.start(one, "service", "Web", "ready", "tcp:8080")
	second := b.start(two, "service", "web", "ready", "tcp:8080")
	alone := b.start(plain, "ready", "tcp:8080") // its own name answers while it is ready
	time.Sleep(time.Second)
	if got, err := asks.ask(web); len(got) > 0 || err != nil {
		t.Errorf("nobody is ready: %v %v", got, err)
	}
	serve := func(n *node, id string) {
		t.Helper()
		if out, err := n.exec(id, "httpd", "-p", "8080"); err != nil {
			t.Fatalf("httpd: %v\n%s", err, out)
		}
	}
	serve(a, one)
	t.Logf("ready: after %s", asks.becomes(web, first.Address))
	serve(b, two)
	both := []string{first.Address, second.Address}
	slices.Sort(both)
	asks.becomes(web, both...)
	asks.becomes(plain + inDefault)
	serve(b, plain)
	asks.becomes(plain+inDefault, alone.Address)
	if out := a.cli("dns", "query", "_http._tcp.web", "SRV"); strings.Count(out, " 8080 ") != 2 {
		t.Errorf("SRV of the service:\n%s", out)
	}
	// Only a probe that is under way may have an entry. Several have passed while the other containers became ready.
	if flows := a.host.Run(t, "conntrack", "-L", "-p", "tcp", "-d", first.Address); strings.Count(flows, "dport=8080") > 1 {
		t.Errorf("the probes leave conntrack entries behind:\n%s", flows)
	}
	if out, err := b.exec(two, "killall", "httpd"); err != nil {
		t.Fatalf("killall: %v\n%s", err, out)
	}
	t.Logf("its program has ended: gone after %s", asks.becomes(web, first.Address))
	if out := a.cli("dns", "ls"); !strings.Contains(out, "not ready") {
		t.Errorf("dns ls does not say who is not ready:\n%s", out)
	}
	if err := a.containerd.Remove("default", one); err != nil {
		t.Fatal(err)
	}
	asks.becomes(web)
	checkHTTPProbeAndNamedPorts(a, b, asks)

	b.cli("dns", "set", "Printer", "192.0.2.77", "192.0.2.78")
	asks.becomes("printer"+inDefault, "192.0.2.77", "192.0.2.78")
	b.cli("dns", "set", "alias", plain+inDefault)
	asks.becomes("alias.stellar.internal", alone.Address)
	b.cli("dns", "rm", "printer.stellar.internal")
	asks.becomes("printer" + inDefault)

	checkHostnames(asks, b)
	checkJobsAreKnown(asks, b)
	checkPausedReplica(asks, b)
	checkNamesakes(asks, idA, b)
	checkNamespaces(a, b)
	checkSRVTargetFollowsMember(asks, b)
	checkRecordPins(asks, a, b)
	checkHostnameWithoutAgent(b)
}

// checkHTTPProbeAndNamedPorts starts a container on b, and asks for its names on a.
func checkHTTPProbeAndNamedPorts(a, b *node, asks *asker) {
	t, id, bad := a.t, unique("standby"), unique("bad")
	standby := b.start(id, "service", "db", "aliases", "members", "ready", "http:8008/primary", "ports", "sql:5432,gossip:7946/udp")
	shows := func(want string, args ...string) {
		t.Helper()
		a.eventually(fmt.Sprintf("%q shows %q", args, want), func() error {
			if out := a.cli(args...); !strings.Contains(out, want) {
				return fmt.Errorf("got\n%s", out)
			}
			return nil
		})
	}
	run := func(args ...string) {
		t.Helper()
		if out, err := b.exec(id, args...); err != nil {
			t.Fatalf("%q: %v\n%s", args, err, out)
		}
	}
	shows("not ready: port 8008 refuses connections", "ps", "-A", "-o", "wide")
	run("httpd", "-p", "8008", "-h", "/tmp")
	shows("not ready: GET /primary at port 8008 returns status 404", "ps", "-A", "-o", "wide")
	asks.becomes("members"+inDefault, standby.Address)
	asks.becomes(id+inDefault, standby.Address)
	asks.becomes("db" + inDefault)
	shows(" 7946 ", "dns", "query", "_gossip._udp.members", "SRV")

	run("touch", "/tmp/primary")
	t.Logf("its HTTP probe passes: answered after %s", asks.becomes("db"+inDefault, standby.Address))
	shows(" 5432 ", "dns", "query", "_sql._tcp.db", "SRV")
	if got, _ := a.run("dns", "query", "_ldap._tcp.db", "SRV"); strings.Contains(got, " 8008 ") {
		t.Errorf("an undeclared name gets the probe's port:\n%s", got)
	}
	run("rm", "/tmp/primary")
	asks.becomes("db" + inDefault)

	b.runContainer(testx.Run{ID: bad, Labels: networked("ready", "http://localhost/healthz")})
	if e := b.await(bad, "rejected"); !strings.Contains(e.Reason, "is not tcp:PORT or http:PORT/PATH") {
		t.Errorf("a bad probe is rejected with %q", e.Reason)
	}
}

// inside calls f in the network namespace of a process.
func inside(t testing.TB, pid int, f func() error) {
	t.Helper()
	ns, err := os.Open(fmt.Sprintf("/proc/%d/ns/net", pid))
	if err != nil {
		t.Fatal(err)
	}
	defer ns.Close()
	if err := nsx.Do(netns.NsHandle(ns.Fd()), f); err != nil {
		t.Fatal(err)
	}
}
