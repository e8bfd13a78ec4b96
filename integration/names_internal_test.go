package integration

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

// resolverIn answers every query at a UDP address with 192.0.2.80, and fails the test for a name
// that contains "secret".
// If names are given, all others get NXDOMAIN.
func resolverIn(t *testing.T, ns *testx.NetNS, at string, names ...string) (stop func()) {
	t.Helper()
	var c net.PacketConn
	if err := ns.Do(func() (err error) { c, err = net.ListenPacket("udp4", at); return err }); err != nil {
		t.Fatal(err)
	}
	s := &dns.Server{PacketConn: c, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, m *dns.Msg) {
		name := m.Question[0].Name
		if strings.Contains(name, "secret") {
			t.Errorf("the resolver at %s was asked for %s", at, name)
		}
		r := new(dns.Msg).SetReply(m)
		r.Answer = []dns.RR{&dns.A{Hdr: dns.RR_Header{Name: name, Rrtype: dns.TypeA, Class: dns.ClassINET}, A: net.IPv4(192, 0, 2, 80)}}
		if len(names) > 0 && !slices.Contains(names, name) {
			r.Rcode, r.Answer = dns.RcodeNameError, nil
		}
		_ = w.WriteMsg(r)
	})}
	var serving sync.WaitGroup
	serving.Go(func() { _ = s.ActivateAndServe() }) // ends with the socket
	stop = func() { _ = c.Close(); serving.Wait() }
	t.Cleanup(stop)
	return stop
}

// startDNS starts the node's DNS server with a resolv.conf of its own.
func (n *node) startDNS(resolvConf string) (stop func()) {
	n.t.Helper()
	need.Programs(n.t, "unshare", "mount")
	program, err := agentBinary()
	if err != nil {
		n.t.Fatal(err)
	}
	conf := filepath.Join(n.dir, "resolv.conf")
	if err := os.WriteFile(conf, []byte(resolvConf), 0o644); err != nil {
		n.t.Fatal(err)
	}
	if err := os.MkdirAll(filepath.Join(n.dir, "run"), 0o755); err != nil {
		n.t.Fatal(err)
	}
	args := append(withResolvConf(conf), program, "dns", "serve", "--socket", filepath.Join(n.dir, "run", "stellar-dns.sock"), "--state", filepath.Join(n.dir, "zone.json"))
	stop = n.background(n.host, args[0], args[1:]...)
	n.eventually("the DNS server answers", func() error { _, err := n.run("dns", "ls"); return err })
	return stop
}

// TestNamesOfInternalNetwork: an internal network resolves the cluster's names and reaches no
// other resolver, whatever happens to the network, the agent and the DNS server.
func TestNamesOfInternalNetwork(t *testing.T) {
	t.Parallel()
	const resolvConf = "nameserver 192.0.2.254\nsearch office.test\n"
	n := startNode(t, nodeOptions{noAgent: true, images: []testx.Image{debian(t)}})
	resolverIn(t, n.outside, "192.0.2.254:53")
	stopSquatter := resolverIn(t, n.host, ":53")
	stopDNS := n.startDNS(resolvConf)
	n.startAgent("--init")
	n.awaitReady()
	n.cli("network", "create", "vault", "--internal")
	n.runContainer(testx.Run{ID: "db", Image: debianName, Labels: map[string]string{"stellar.io/network": "vault"}})
	db := n.await("db", "attached")
	first := n.asker("db")
	expect := func(name, want string) {
		t.Helper()
		n.eventually(name+" is "+want, func() error {
			if got := fmt.Sprint(first.another().ask(name)); !strings.Contains(got, want) {
				return fmt.Errorf("answer: %s", got)
			}
			return nil
		})
	}

	// Another resolver has port 53 of all addresses, since before Stellar's started.
	if err := first.c.WriteMsg(new(dns.Msg).SetQuestion("secret.example.test.", dns.TypeA)); err != nil {
		t.Fatal(err)
	}
	n.reaches("db", "192.0.2.1") // the query has arrived by now, if it does
	expect("db", "["+db.Address+"]")
	stopSquatter()
	expect("secret.example.test", "NXDOMAIN")
	// glibc asks for a name with a dot as it is, and then in the search domains.
	n.cli("dns", "set", "secret.printer", "192.0.2.99")
	expect("secret.printer.stellar.internal", "192.0.2.99")
	if out, err := n.exec("db", "getent", "ahostsv4", "secret.printer"); err != nil || !strings.Contains(out, "192.0.2.99") {
		t.Errorf("glibc does not walk the search list: %v\n%s", err, out)
	}

	n.cli("network", "set", "vault", "--internal=false")
	expect("www.example.test", "192.0.2.80")
	n.cli("network", "set", "vault", "--internal")
	expect("www.example.test", "NXDOMAIN")
	n.cli("check")

	_ = n.stopAgent(syscall.SIGKILL)
	stopDNS()
	n.startDNS(resolvConf)
	expect("db", "["+db.Address+"]")
	expect("secret.example.test", "NXDOMAIN")
	expect("secret.vault.stellar.internal", "REFUSED")
}
