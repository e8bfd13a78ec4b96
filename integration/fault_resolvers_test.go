//go:build release

package integration

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

var resolverKinds = []string{"glibc", "musl", "go"}

// buildLookups builds testdata's lookup program with each of resolverKinds, into the returned folder.
func buildLookups(t *testing.T) string {
	t.Helper()
	need.Programs(t, "gcc", "musl-gcc")
	dir := t.TempDir()
	for _, args := range [][]string{
		{"gcc", "-o", filepath.Join(dir, "glibc"), "testdata/lookup.c"},
		{"musl-gcc", "-static", "-o", filepath.Join(dir, "musl"), "testdata/lookup.c"},
		{"env", "CGO_ENABLED=0", "go", "build", "-trimpath", "-buildvcs=false", "-o", filepath.Join(dir, "go"), "./testdata/lookup"},
	} {
		if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %v\n%s", args, err, out)
		}
	}
	return dir
}

// officeResolver serves at an address of ns. It knows nas.office.test and wiki.team.test.
func officeResolver(t *testing.T, ns *testx.NetNS, at string, nas net.IP) {
	t.Helper()
	var c net.PacketConn
	if err := ns.Do(func() (err error) { c, err = net.ListenPacket("udp4", at); return err }); err != nil {
		t.Fatal(err)
	}
	s := &dns.Server{PacketConn: c, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, m *dns.Msg) {
		r, q := new(dns.Msg).SetReply(m), m.Question[0]
		r.RecursionAvailable = true
		if q.Name != "nas.office.test." && q.Name != "wiki.team.test." {
			r.Rcode = dns.RcodeNameError
		} else if q.Qtype == dns.TypeA {
			r.Answer = []dns.RR{&dns.A{Hdr: dns.RR_Header{Name: q.Name, Rrtype: dns.TypeA, Class: dns.ClassINET}, A: nas}}
		}
		_ = w.WriteMsg(r)
	})}
	var serving sync.WaitGroup
	serving.Go(func() { _ = s.ActivateAndServe() }) // ends with the socket
	t.Cleanup(func() { _ = c.Close(); serving.Wait() })
}

// TestFaultResolvers: glibc, musl and Go resolve without pause while agents, containerd and the
// leader restart, and while there is no majority. Every answer is right.
func TestFaultResolvers(t *testing.T) {
	t.Parallel()
	dir := buildLookups(t)
	lan := testx.NewLAN(t, 3)
	options := nodeOptions{images: []testx.Image{debian(t)}}
	nodes := []*node{newNode(t, lan, 0, options), newNode(t, lan, 1, options), newNode(t, lan, 2, options)}
	a, b, c := nodes[0], nodes[1], nodes[2]
	officeResolver(t, lan.Outside, "192.0.2.254:53", net.IPv4(192, 0, 2, 77))
	c.startDNS("nameserver 192.0.2.254\nsearch office.test\n")
	form(nodes)
	awaitVoters(t, nodes)
	b.runContainer(testx.Run{
		ID: "web-1", Labels: networked("service", "web", "ready", "tcp:8080", "aliases", "www"), Args: []string{"/bin/httpd", "-f", "-p", "8080"},
	})
	web, db := b.await("web-1", "attached").Address, c.start("db-1", "service", "db").Address
	ask := c.asker("db-1")
	want := map[string]string{"web-1": web, "web": web, "www": web, "db": db}
	args := []string{"nas=192.0.2.77", "wiki=192.0.2.77", "db.default=" + db, "db" + inDefault + "=" + db}
	for name, address := range want {
		ask.becomes(name+inDefault, address)
		args = append(args, name+"="+address)
	}

	// The agent would add the search domains of the machine that runs the test.
	conf := "nameserver " + ask.gateway + "\nsearch default.stellar.internal stellar.internal team.test office.test\n"
	if err := os.WriteFile(filepath.Join(dir, "resolv.conf"), []byte(conf), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, kind := range resolverKinds {
		c.runContainer(testx.Run{
			ID: kind, Image: debianName, Labels: networked(),
			Flags: []string{"--mount", "type=bind,options=rbind:rw,dst=/lookup,src=" + dir,
				"--mount", "type=bind,options=rbind:ro,dst=/etc/resolv.conf,src=" + filepath.Join(dir, "resolv.conf")},
			Args: append([]string{"/bin/sh", "-c", `until [ -e /lookup/begin ]; do /bin/sleep 0.1; done; exec "$0" "$@" >"$0.log" 2>&1`, "/lookup/" + kind}, args...),
		})
		c.await(kind, "attached")
	}
	if err := os.WriteFile(filepath.Join(dir, "begin"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	// verify waits for more rounds of each resolver, and fails on any wrong answer.
	verify := func(when string) {
		t.Helper()
		for _, kind := range resolverKinds {
			read := func() string {
				data, _ := os.ReadFile(filepath.Join(dir, kind+".log")) // missing until the program starts
				return string(data)
			}
			before := strings.Count(read(), "round\n")
			c.eventually(kind+" goes on "+when, func() error {
				log := read()
				if i := strings.Index(log, "wrong"); i >= 0 {
					t.Fatalf("%s, %s: %.500s", when, kind, log[i:])
				}
				if strings.Count(log, "round\n") < before+10 {
					return fmt.Errorf("its output: %.500s", strings.ReplaceAll(log, "round\n", ""))
				}
				return nil
			})
		}
	}
	verify("at the start")

	for _, n := range []*node{b, c} {
		for _, sig := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
			_ = n.stopAgent(sig)
			verify("without the agent of " + n.name)
			n.returns()
			verify("after a restart of the agent of " + n.name)
		}
		if err := n.containerd.Kill9(); err != nil {
			t.Fatal(err)
		}
		_ = n.stopAgent(syscall.SIGKILL)
		n.startAgent()
		n.eventually("the agent is up without containerd", func() error { _, err := n.run("endpoint", "ls"); return err })
		verify("without the containerd of " + n.name)
		if err := n.containerd.Start(); err != nil {
			t.Fatal(err)
		}
		n.awaitReady()
		verify("after a restart of the containerd of " + n.name)
	}

	leader, _ := leaderIn(t, nodes, a)
	_ = leader.stopAgent(syscall.SIGKILL)
	verify("without the leader")
	leader.returns()
	verify("after a restart of the leader")

	// A voter that starts without a majority has applied nothing of its log.
	for _, n := range nodes {
		_ = n.stopAgent(syscall.SIGKILL)
	}
	c.startAgent()
	c.runContainer(testx.Run{ID: "late", Labels: networked()})
	ask.becomes("late"+inDefault, c.await("late", "provisional").Address)
	verify("after a restart without a majority")
	a.startAgent()
	b.startAgent()
	for _, n := range nodes {
		n.awaitReady()
	}
	verify("after the majority's return")
}
