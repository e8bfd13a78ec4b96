//go:build release

package packaging

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
)

const (
	// upstream is the machines' resolver; it answers every name with outsideAddr.
	upstream    = "fd00:db8::fe"
	outsideAddr = "192.0.2.80"
	webImage    = "docker.io/library/nginx:alpine"
)

// TestFeaturesUnderUnits runs two machines with the package under systemd. They reach each other
// and their resolver by IPv6, and their firewalls drop what is forwarded.
func TestFeaturesUnderUnits(t *testing.T) {
	t.Parallel()
	need.Programs(t, "busybox", "iptables", "iptables-legacy")
	lan := testx.NewLAN(t, 0).Outside
	lan.Run(t, "ip", "address", "add", upstream+"/64", "dev", "lan", "nodad")
	serveUpstream(t, lan)
	a, b := bootNode(t, lan, 1, "iptables"), bootNode(t, lan, 2, "iptables-legacy")
	a.run("stellar", "cluster", "init")
	a.run("stellar", "cluster", "set", "encrypt=always", "--yes")
	token := strings.TrimSpace(a.run("stellar", "cluster", "token", "create"))
	b.run("sh", "-c", `echo "$0" | stellar cluster join '[fd00:db8::1]:9640' --token-file -`, token)
	a.run("stellar", "network", "create", "vault", "--internal")
	a.serveWeb("client", "stellar.io/network=true")
	a.serveWeb("reader", "stellar.io/network=vault")
	b.serveWeb("web", "stellar.io/network=true", "stellar.io/publish=80:80")
	b.serveWeb("db", "stellar.io/network=vault")

	t.Log("tunnel, names and networks")
	a.says("stellar-wg", "ip", "route", "get", "10.64.4.2")
	a.fetches("client", "web")
	a.fetches("reader", "db")
	a.namesJobs()
	a.says(outsideAddr, inContainer("client", "nslookup", "-type=a", "www.example.test.")...)
	a.says("NXDOMAIN", inContainer("reader", "nslookup", "-type=a", "www.example.test.")...)
	a.run("stellar", "network", "allow", "default", "vault", "--port", "tcp/80")
	a.fetches("client", "db.vault.stellar.internal")
	a.run("stellar", "ping", "-c", "1", "-W", "30s", "--from", "client", "web")

	t.Log("published ports, metrics and the page")
	a.says(served, "busybox", "wget", "-q", "-O", "-", "http://192.0.2.2/")
	b.says(served, "busybox", "wget", "-q", "-O", "-", "http://127.0.0.1/")
	a.says("stellar_", "busybox", "wget", "-q", "-O", "-", "http://[::1]:9642/metrics")
	a.says("127.0.0.1:9643", "stellar", "web")
	a.refusesTakenPort()
	a.serveWeb("neighbor", "stellar.io/network=true")
	a.fetches("client", "neighbor")
	a.run("sh", "-c", "stellar status | grep -E '^fast-path +OK .* [1-9][0-9]* packets'")
	for _, node := range []*bed{a, b} {
		node.says("no findings", "stellar", "check")
		node.says("answering at", "stellar", "status")
	}

	t.Log("IPv6 on and off")
	forwarding := []string{"sh", "-c", "cd /proc/sys/net/ipv6/conf; grep . all/*forwarding eth0/*forwarding eth0/accept_ra"}
	before := b.run(forwarding...)
	a.run("stellar", "cluster", "set", "ipv6-prefix=fd00:a::/96")
	a.run("stellar", "cluster", "set", "ipv6=on", "--yes")
	a.fetches("client", "[fd00:a::ac10:402]")
	a.says(served, "busybox", "wget", "-q", "-O", "-", "http://[fd00:db8::2]/")
	a.says("1 packets received", inContainer("reader", "ping", "-c", "1", "-W", "1", "fd00:a::ac10:1")...)
	a.run("stellar", "cluster", "set", "ipv6=off")
	b.says(before, forwarding...)

	t.Log("the DNS server")
	a.dnsOutlivesAgent()
	a.dnsHandsOver()
	a.dnsWithoutUnit()

	for _, node := range []*bed{a, b} {
		log := node.run("journalctl", "--merge", "-u", "stellar", "-u", "stellar-dns", "-o", "cat")
		if !strings.Contains(log, "node is up") {
			t.Errorf("the journal lacks the agent's log:\n%s", log)
		}
		for line := range strings.Lines(strings.ToLower(log)) {
			for _, denial := range []string{"not permitted", "permission denied", "read-only file system", "address family not supported"} {
				if strings.Contains(line, denial) {
					t.Errorf("the units refuse something: %s", line)
				}
			}
		}
	}
}

// namesJobs checks that the agent may set a container's host name, and that the machine keeps its own.
func (b *bed) namesJobs() {
	b.t.Helper()
	machine := b.run("hostname")
	b.says("job.default.stellar.internal", "ctr", "run", "--rm", "--label", "stellar.io/network=true", webImage, "job", "busybox", "hostname", "-f")
	if now := b.run("hostname"); now != machine {
		b.t.Errorf("the machine's host name was %q, and is %q", machine, now)
	}
}

// bootNode starts machine i on the switch lan, with the package and an image. Its FORWARD chain
// drops by the given iptables program. It gets another machine id, so journalctl needs --merge.
func bootNode(t *testing.T, lan *testx.NetNS, i int, iptables string) *bed {
	t.Helper()
	b, port := boot(t), "port"+strconv.Itoa(i)
	if _, err := run(".", nil, "nsenter", "--target", strconv.Itoa(b.pid), "--net", "ip", "link", "set", "wire", "down", "name", port, "netns", lan.Name); err != nil {
		t.Fatal(err)
	}
	lan.Run(t, "ip", "link", "set", port, "master", "lan", "up")
	b.run("sh", "-ec", fmt.Sprintf(`
ip -4 address flush dev eth0
ip address add 192.0.2.%[1]d/24 dev eth0
ip address add fd00:db8::%[1]d/64 dev eth0 nodad
ip route replace default via 192.0.2.254
hostname node%[1]d
rm -f /etc/machine-id /etc/resolv.conf
printf '%%032d\n' %[1]d >/etc/machine-id
echo nameserver %[2]s >/etc/resolv.conf
%[3]s -P FORWARD DROP`, i, upstream, iptables))
	b.provideWireGuard()
	b.registry()
	b.run("ctr", "image", "pull", webImage)
	b.run("dpkg", "-i", b.put(packageOf(t, oldVersion, "deb")))
	config := fmt.Sprintf("fast-path = true\nlisten = \"[fd00:db8::%d]:9640\"\nmetrics-listen = \"[::1]:9642\"\n[web]\nlisten = \"127.0.0.1:9643\"\n", i)
	if err := os.WriteFile(b.path("/etc/stellar/config.toml"), []byte(config), 0o644); err != nil {
		t.Fatal(err)
	}
	b.run("systemctl", "restart", "stellar")
	return b
}

// provideWireGuard starts a device in user space where the kernel has none.
func (b *bed) provideWireGuard() {
	b.t.Helper()
	if _, err := b.try("sh", "-c", "ip link add probe type wireguard && ip link delete probe"); err == nil {
		return
	}
	program, err := testx.Build(b.t.TempDir(), "wgdevice", "internal/testx/wgdevice")
	if err != nil {
		b.t.Fatal(err)
	}
	b.run("sh", "-c", "mkdir /dev/net && mknod /dev/net/tun c 10 200")
	b.run("systemd-run", "-p", "DefaultDependencies=no", b.put(program), "stellar-wg")
	b.says("stellar-wg.sock", "ls", "/run/wireguard")
}

func serveUpstream(t *testing.T, ns *testx.NetNS) {
	t.Helper()
	var c net.PacketConn
	if err := ns.Do(func() (err error) { c, err = net.ListenPacket("udp6", "["+upstream+"]:53"); return err }); err != nil {
		t.Fatal(err)
	}
	s := &dns.Server{PacketConn: c, Handler: dns.HandlerFunc(func(w dns.ResponseWriter, m *dns.Msg) {
		r := new(dns.Msg).SetReply(m)
		r.Answer = []dns.RR{&dns.A{Hdr: dns.RR_Header{Name: m.Question[0].Name, Rrtype: dns.TypeA, Class: dns.ClassINET}, A: net.ParseIP(outsideAddr)}}
		_ = w.WriteMsg(r)
	})}
	var serving sync.WaitGroup
	serving.Go(func() { _ = s.ActivateAndServe() }) // ends with the socket
	t.Cleanup(func() { _ = c.Close(); serving.Wait() })
}

// says waits until a command prints want, whatever its exit code.
func (b *bed) says(want string, args ...string) {
	b.t.Helper()
	wait.Until(b.t, fmt.Sprintf("%s prints %q", args, want), func() error {
		if out, _ := b.try(args...); !strings.Contains(out, want) {
			journal, _ := b.try("journalctl", "--merge", "-u", "stellar", "-u", "stellar-dns", "-o", "cat", "-n", "20")
			return fmt.Errorf("it prints %s\n%s", out, journal)
		}
		return nil
	})
}

func inContainer(id string, args ...string) []string {
	return append([]string{"ctr", "task", "exec", "--exec-id", "test", id}, args...)
}

// serveWeb starts a container with a web server.
func (b *bed) serveWeb(id string, labels ...string) {
	b.t.Helper()
	args := []string{"ctr", "run", "-d"}
	for _, label := range labels {
		args = append(args, "--label", label)
	}
	b.run(append(args, webImage, id)...)
}

// fetches waits until a container gets the page of another by its name.
func (b *bed) fetches(id, name string) {
	b.t.Helper()
	b.says(served, inContainer(id, "timeout", "5", "wget", "-q", "-O", "-", "http://"+name+"/")...)
}

// refusesTakenPort: the agent finds the program of another user that has a privileged port.
func (b *bed) refusesTakenPort() {
	b.t.Helper()
	b.run("systemd-run", "--uid=65534", "-p", "DefaultDependencies=no", "-p", "AmbientCapabilities=CAP_NET_BIND_SERVICE", "busybox", "httpd", "-f", "-p", "81", "-h", "/tmp")
	b.says(":81 ", "ss", "-ltn")
	b.serveWeb("late", "stellar.io/network=true", "stellar.io/publish=81:80")
	b.says("busybox (pid", "stellar", "endpoint", "inspect", "late")
	b.run("ctr", "task", "rm", "-f", "late")
	b.run("ctr", "container", "rm", "late")
}

func (b *bed) pidOfDNS() string {
	b.t.Helper()
	return strings.TrimSpace(b.run("systemctl", "show", "-P", "MainPID", "stellar-dns"))
}

// resolves waits until both networks get the names of the cluster, and default those outside.
func (b *bed) resolves() {
	b.t.Helper()
	b.fetches("client", "web")
	b.fetches("reader", "db")
	b.says(outsideAddr, inContainer("client", "nslookup", "-type=a", "www.example.test.")...)
	b.says("NXDOMAIN", inContainer("reader", "nslookup", "-type=a", "www.example.test.")...)
}

// dnsOutlivesAgent: names are answered without the agent, also by a restarted server.
func (b *bed) dnsOutlivesAgent() {
	b.t.Helper()
	before := b.pidOfDNS()
	b.run("systemctl", "stop", "stellar")
	if now := b.pidOfDNS(); now != before {
		b.t.Errorf("the DNS server was process %s, and is %s without the agent", before, now)
	}
	b.resolves()
	b.run("systemctl", "restart", "stellar-dns")
	b.resolves()
	b.run("systemctl", "start", "stellar")
}

// dnsHandsOver: the server can start its successor as in an upgrade, and systemd adopts it.
func (b *bed) dnsHandsOver() {
	b.t.Helper()
	before := b.pidOfDNS()
	c := http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", b.path("/run/stellar/stellar-dns.sock"))
	}}}
	// The server may end before it has replied.
	if resp, err := c.Post("http://dns/succeed", "text/plain", strings.NewReader("/usr/bin/stellar")); err == nil {
		_ = resp.Body.Close()
	}
	b.says("another version takes over", "journalctl", "--merge", "-u", "stellar-dns", "-o", "cat")
	b.says("gone", "sh", "-c", "test -e /proc/"+before+" || echo gone")
	b.resolves()
	if restarts := b.run("systemctl", "show", "-P", "NRestarts", "stellar-dns"); restarts != "0\n" || b.pidOfDNS() == "0" {
		b.t.Errorf("after the handover: main process %s, %s restarts", b.pidOfDNS(), restarts)
	}
}

// dnsWithoutUnit: while stellar-dns.service is stopped the agent runs a server, which outlives
// the agent and gives way when the unit starts again.
func (b *bed) dnsWithoutUnit() {
	b.t.Helper()
	b.run("systemctl", "stop", "stellar-dns")
	b.resolves()
	b.run("systemctl", "stop", "stellar")
	b.resolves()
	b.run("systemctl", "start", "stellar-dns", "stellar")
	b.says("pid="+b.pidOfDNS()+",", "ss", "-lunp", "sport", "147")
	b.resolves()
}
