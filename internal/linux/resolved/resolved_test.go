package resolved

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
)

const (
	domain = "stellar.internal"
	// envServer makes the test binary a Registrar for that server, because Run looks at /run.
	// With envOnce it syncs once, and prints the result.
	envServer, envOnce = "RESOLVED_TEST_SERVER", "RESOLVED_TEST_ONCE"
)

func TestMain(m *testing.M) {
	server, err := netip.ParseAddr(os.Getenv(envServer))
	if err != nil {
		os.Exit(m.Run())
	}
	r := New(Config{Domain: domain, Server: server, Logger: slog.Default()})
	if os.Getenv(envOnce) != "" {
		fmt.Println(r.sync(context.Background()))
		return
	}
	fmt.Println(r.Run(context.Background()))
}

// host has an upstream at 127.0.0.1, which answers 192.0.2.1, and a server at 169.254.1.1, which
// answers 172.16.0.2.
type host struct {
	*testx.Resolved
	t  *testing.T
	ns *testx.NetNS
}

func newHost(t *testing.T) *host {
	t.Helper()
	need.Root(t)
	need.Programs(t, "ip", "getent")
	h := &host{t: t, ns: testx.NewNetNS(t)}
	h.Resolved = testx.NewResolved(t, h.ns)
	h.must("ip", "link", "set", "lo", "up")
	h.must("ip", "address", "add", "169.254.1.1/32", "dev", "lo", "scope", "link")
	// resolved asks no server while the host has no link with an address.
	h.must("sh", "-ec", "ip link add eth0 up type veth peer name wire; ip link set wire up; ip address add 192.0.2.9/24 dev eth0")
	h.serve("127.0.0.1", "192.0.2.1", false)
	h.serve("169.254.1.1", "172.16.0.2", true)
	return h
}

func (h *host) must(args ...string) string {
	h.t.Helper()
	out, err := h.Output(args...)
	if err != nil {
		h.t.Fatal(err)
	}
	return out
}

func (h *host) serve(at, answer string, domainOnly bool) {
	h.t.Helper()
	var conn net.PacketConn
	if err := h.ns.Do(func() (err error) { conn, err = net.ListenPacket("udp4", at+":53"); return err }); err != nil {
		h.t.Fatal(err)
	}
	s := &dns.Server{PacketConn: conn, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, m *dns.Msg) {
		q, reply := m.Question[0], new(dns.Msg).SetReply(m)
		if domainOnly && !dns.IsSubDomain(domain+".", q.Name) {
			h.t.Errorf("the server got a query for %s", q.Name)
		}
		if q.Qtype == dns.TypeA {
			reply.Answer = []dns.RR{&dns.A{Hdr: dns.RR_Header{Name: q.Name, Rrtype: dns.TypeA, Class: dns.ClassINET}, A: net.ParseIP(answer)}}
		}
		_ = w.WriteMsg(reply)
	})}
	var serving sync.WaitGroup
	serving.Go(func() { _ = s.ActivateAndServe() })
	h.t.Cleanup(func() { _ = conn.Close(); serving.Wait() })
}

func (h *host) registrar(env ...string) []string {
	h.t.Helper()
	self, err := os.Executable()
	if err != nil {
		h.t.Fatal(err)
	}
	return h.Enter(append(append([]string{"env", envServer + "=169.254.1.1"}, env...), self)...)
}

// run starts a Registrar, and returns the path of its log.
func (h *host) run() (log string, stop func()) {
	h.t.Helper()
	out, err := os.Create(filepath.Join(h.t.TempDir(), "log"))
	if err != nil {
		h.t.Fatal(err)
	}
	defer out.Close()
	args := h.registrar()
	cmd, start := h.ns.Command(args[0], args[1:]...)
	cmd.Stderr = out
	if err := start(); err != nil {
		h.t.Fatal(err)
	}
	stop = sync.OnceFunc(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	h.t.Cleanup(stop)
	return out.Name(), stop
}

func (h *host) resolves(name, want string) {
	h.t.Helper()
	wait.Until(h.t, name+" is "+want, func() error {
		if out, err := h.Output("getent", "hosts", name); !strings.HasPrefix(out, want+" ") {
			return fmt.Errorf("got %q: %w", out, err)
		}
		return nil
	})
}

func (h *host) wantNoLink(ns *testx.NetNS) {
	h.t.Helper()
	if out, err := ns.Output("ip", "-brief", "link"); err != nil || strings.Contains(out, LinkName) {
		h.t.Errorf("links: %s %v", out, err)
	}
}

func TestRegistration(t *testing.T) {
	t.Parallel()
	h := newHost(t)
	const name, settings = "web.default." + domain, "DNS=127.0.0.1"
	_, stop := h.run()
	h.Start(settings)
	h.resolves(name, "172.16.0.2")
	h.resolves("www.example.com", "192.0.2.1")
	if conf := h.must("cat", "/run/systemd/resolve/resolv.conf", "/etc/resolv.conf"); strings.Contains(conf, "169.254.1.1") || strings.Contains(conf, domain) {
		t.Errorf("the server or the domain is in a resolv.conf:\n%s", conf)
	}

	t.Log("resolved restarts without its saved settings")
	h.Start(settings)
	h.resolves(name, "172.16.0.2")
	t.Log("the setting is reverted")
	if _, err := h.Ctl("revert", LinkName); err != nil {
		t.Fatal(err)
	}
	h.resolves(name, "172.16.0.2")
	t.Log("the link is deleted")
	h.must("ip", "link", "del", LinkName)
	h.resolves(name, "172.16.0.2")

	stop()
	h.resolves(name, "172.16.0.2")
	for range 2 {
		if err := h.ns.Do(Remove); err != nil {
			t.Fatal(err)
		}
	}
	h.wantNoLink(h.ns)
	h.resolves(name, "192.0.2.1")
}

func TestFallbackServersStayInUse(t *testing.T) {
	t.Parallel()
	h := newHost(t)
	h.Start("DNS=127.0.0.1")
	log, _ := h.run()
	h.resolves("web.default."+domain, "172.16.0.2")
	h.Start("DNS=\nFallbackDNS=127.0.0.1")
	wait.Until(t, "the reason is logged", func() error {
		if text, err := os.ReadFile(log); !strings.Contains(string(text), ErrFallbackOnly.Error()) {
			return fmt.Errorf("log %q: %w", text, err)
		}
		return nil
	})
	h.wantNoLink(h.ns)
	h.resolves("www.example.com", "192.0.2.1")
}

// TestOtherNamespace: an agent in a network namespace, as in the demo, shares the host's bus.
func TestOtherNamespace(t *testing.T) {
	t.Parallel()
	h := newHost(t)
	h.Start("DNS=127.0.0.1")
	other, args := testx.NewNetNS(t), h.registrar(envOnce+"=1")
	if out, err := other.Output(args[0], args[1:]...); err != nil || !strings.Contains(out, errNotRunning.Error()) {
		t.Errorf("sync: %s %v", out, err)
	}
	h.wantNoLink(other)
}

// TestAddressFollowsWithoutResolved: the node's gateway has changed while resolved is stopped.
func TestAddressFollowsWithoutResolved(t *testing.T) {
	t.Parallel()
	h := newHost(t)
	if err := h.ns.Do(func() error { _, err := ensureLink(netip.MustParseAddr("172.16.4.1")); return err }); err != nil {
		t.Fatal(err)
	}
	args := h.registrar(envOnce + "=1")
	if _, err := h.ns.Output(args[0], args[1:]...); err != nil {
		t.Fatal(err)
	}
	if out := h.must("ip", "-brief", "address", "show", LinkName); len(strings.Fields(out)) != 3 || !strings.Contains(out, " 169.254.1.1/32") {
		t.Errorf("addresses: %s", out)
	}
}
