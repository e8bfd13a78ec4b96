package integration

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"
	"github.com/vishvananda/netns"
	"golang.zx2c4.com/wireguard/wgctrl"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/linux/nsx"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
)

// laptop is a machine outside the cluster with the configuration that `client add` printed.
type laptop struct {
	t      testing.TB
	host   *testx.NetNS
	device string
	addr   string
	dns    string
	search string
}

// newLaptop does with a configuration what wg-quick does. It may ask for more than it is told
// to: beyond are other networks that it wants to reach by the cluster.
func newLaptop(t testing.TB, host *testx.NetNS, text string, beyond ...string) *laptop {
	t.Helper()
	conf := map[string]string{}
	for line := range strings.Lines(text) {
		if key, value, ok := strings.Cut(line, " = "); ok {
			conf[key] = strings.TrimSpace(value)
		}
	}
	l := &laptop{t: t, host: host, device: fmt.Sprintf("wg%d-%d", os.Getpid(), tunnels.Add(1))}
	l.addr, _, _ = strings.Cut(conf["Address"], "/")
	l.dns, l.search, _ = strings.Cut(conf["DNS"], ", ")
	private, err := wgtypes.ParseKey(conf["PrivateKey"])
	if err != nil {
		t.Fatalf("%v in\n%s", err, text)
	}
	public, err := wgtypes.ParseKey(conf["PublicKey"])
	if err != nil {
		t.Fatalf("%v in\n%s", err, text)
	}
	at := net.UDPAddrFromAddrPort(netip.MustParseAddrPort(conf["Endpoint"]))
	peer := wgtypes.PeerConfig{PublicKey: public, Endpoint: at}
	reaches := append(strings.Split(conf["AllowedIPs"], ", "), beyond...)
	for _, p := range reaches {
		_, block, err := net.ParseCIDR(p)
		if err != nil {
			t.Fatalf("%v in\n%s", err, text)
		}
		peer.AllowedIPs = append(peer.AllowedIPs, *block)
	}
	host.WireGuard(t, l.device)
	if _, err := host.Output("ip", "link", "show", l.device); err != nil {
		host.Run(t, "ip", "link", "add", l.device, "type", "wireguard")
	}
	if err := host.Do(func() error {
		wg, err := wgctrl.New()
		if err != nil {
			return err
		}
		defer wg.Close()
		return wg.ConfigureDevice(l.device, wgtypes.Config{PrivateKey: &private, Peers: []wgtypes.PeerConfig{peer}})
	}); err != nil {
		t.Fatal(err)
	}
	host.Run(t, "ip", "address", "add", conf["Address"], "dev", l.device)
	host.Run(t, "ip", "link", "set", l.device, "mtu", conf["MTU"], "up")
	for _, p := range reaches {
		host.Run(t, "ip", "route", "add", p, "dev", l.device)
	}
	return l
}

// setServer changes the address of the laptop's endpoint, as its user does after the server has been replaced.
func (l *laptop) setServer(address string) {
	l.t.Helper()
	err := l.host.Do(func() error {
		wg, err := wgctrl.New()
		if err != nil {
			return err
		}
		defer func() { _ = wg.Close() }() // The client buffers nothing.
		device, err := wg.Device(l.device)
		if err != nil {
			return err
		}
		server := device.Peers[0]
		endpoint := &net.UDPAddr{IP: net.ParseIP(address), Port: server.Endpoint.Port}
		return wg.ConfigureDevice(l.device, wgtypes.Config{Peers: []wgtypes.PeerConfig{{PublicKey: server.PublicKey, Endpoint: endpoint}}})
	})
	if err != nil {
		l.t.Fatal(err)
	}
}

func (l *laptop) ping(addr string, more ...string) error {
	_, err := l.host.Output("ping", append([]string{"-n", "-c", "1", "-W", "1", addr}, more...)...)
	return err
}

// reaches waits until addr answers.
func (l *laptop) reaches(n *node, addr string) {
	l.t.Helper()
	n.eventually("the laptop reaches "+addr, func() error { return l.ping(addr) })
}

// ask returns the address of a name in the first domain that is searched.
func (l *laptop) ask(name string) (string, error) {
	domain, _, _ := strings.Cut(l.search, ", ")
	return l.resolve(name + "." + domain)
}

// resolve returns the one address of a complete name.
func (l *laptop) resolve(name string) (string, error) {
	var r *dns.Msg
	err := l.host.Do(func() error {
		ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
		defer cancel()
		conn, err := new(net.Dialer).DialContext(ctx, "udp", net.JoinHostPort(l.dns, "53"))
		if err != nil {
			return err
		}
		defer conn.Close()
		r, _, err = new(dns.Client).ExchangeWithConn(new(dns.Msg).SetQuestion(name+".", dns.TypeA), &dns.Conn{Conn: conn})
		return err
	})
	if err != nil || len(r.Answer) != 1 {
		return "", fmt.Errorf("%w: %v", err, r)
	}
	return r.Answer[0].(*dns.A).A.String(), nil
}

// opens reports whether the laptop gets a connection by TCP.
func (l *laptop) opens(addr string, timeout time.Duration) (c net.Conn, err error) {
	err = l.host.Do(func() error {
		c, err = net.DialTimeout("tcp", addr, timeout)
		return err
	})
	return c, err
}

// connects returns a working connection from the laptop to an echo server in a container of n.
func (l *laptop) connects(n *node, e endpoint) net.Conn {
	l.t.Helper()
	n.echo(e.Container, ":7")
	c, err := l.opens(e.Address+":7", wait.Timeout)
	if err != nil {
		l.t.Fatal(err)
	}
	l.t.Cleanup(func() { _ = c.Close() })
	if err := answering(c, wait.Timeout); err != nil {
		l.t.Fatal(err)
	}
	return c
}

// echo sends back what a container gets by TCP, until the test ends.
func (n *node) echo(id, address string) {
	n.t.Helper()
	pid, err := n.containerd.TaskPID("default", id)
	if err != nil {
		n.t.Fatal(err)
	}
	ns, err := os.Open(fmt.Sprintf("/proc/%d/ns/net", pid))
	if err != nil {
		n.t.Fatal(err)
	}
	defer ns.Close()
	var l net.Listener
	if err := nsx.Do(netns.NsHandle(ns.Fd()), func() (err error) {
		l, err = net.Listen("tcp", address)
		return err
	}); err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				_, _ = io.Copy(c, c)
			}()
		}
	}()
}

// answering asks whether the other end of a connection still answers.
func answering(c net.Conn, timeout time.Duration) error {
	if err := c.SetDeadline(time.Now().Add(timeout)); err != nil {
		return err
	}
	if _, err := c.Write([]byte("x")); err != nil {
		return err
	}
	_, err := io.ReadFull(c, make([]byte, 1))
	return err
}

// startClientSites makes a cluster of a bridge node and a routed node. Hosts 2 and 3 are behind NATs.
func startClientSites(t testing.TB) (lan *testx.LAN, a, b *node) {
	t.Helper()
	lan = testx.NewSites(t, 4, 2, 3)
	a, b = newSiteNode(t, lan, 0, nodeOptions{mode: "bridge"}), newSiteNode(t, lan, 1, nodeOptions{mode: "routed"})
	form([]*node{a, b})
	return lan, a, b
}

// TestClients: a laptop and a phone, each behind a NAT, get in by a member of either mode.
func TestClients(t *testing.T) {
	t.Parallel()
	need.Programs(t, "iptables-nft")
	lan, a, b := startClientSites(t)
	ca, cb := a.start("ca"), b.start("cb")
	a.firstReply("ca", cb.Address)
	a.cli("network", "create", "big", "--subnet", "10.99.0.0/16") // This is outside the cluster's range.
	a.cli("network", "allow", "default", "big")
	a.followed("big")
	outsideRange := b.in("big", "granted")

	// Asked of one node, let in by the other.
	var config string
	b.eventually("a client is let in", func() (err error) { // both tunnels are known
		config, err = b.run("client", "add", "laptop", "--via", "a")
		return err
	})
	one := newLaptop(t, lan.Hosts[2], config, "192.0.2.254/32")
	two := newLaptop(t, lan.Hosts[3], a.cli("client", "add", "phone", "--via", "b"))
	for _, l := range []*laptop{one, two} {
		l.reaches(a, ca.Address)
		l.reaches(a, cb.Address)
		l.reaches(a, outsideRange.Address)
		for name, want := range map[string]string{"ca": ca.Address, "cb": cb.Address} {
			a.eventually(name+" by its name", func() error {
				got, err := l.ask(name)
				if err == nil && got != want {
					err = fmt.Errorf("it is %s, not %s", got, want)
				}
				return err
			})
		}
		a.cannot("ca", l.addr)
		b.cannot("cb", l.addr)
	}
	one.reaches(a, two.addr)
	clientsAreNoMore(t, one, a, b, ca.Address)
	clientsAreDiagnosed(t, one, a, b)
	publicNamesAreOverridden(one, a, b, cb)

	if out := a.cli("ipam", "check"); strings.Contains(out, one.addr) || strings.Contains(out, two.addr) {
		t.Errorf("addresses of clients are called wrong:\n%s", out)
	}
	if out, err := a.run("client", "add", "laptop"); err == nil || !strings.Contains(err.Error(), "stellar client rm laptop") {
		t.Errorf("a second laptop: %s%v", out, err)
	}
	// The agent's death is not noticed, and the next one keeps everything.
	lost := one.pinging(ca.Address)
	_ = a.stopAgent(9)
	time.Sleep(time.Second) // nobody is there to see anything
	a.startAgent()
	a.awaitReady()
	if sent, missing := lost(); missing > 0 {
		t.Errorf("of %d pings %d were lost while an agent was killed and started", sent, missing)
	}
	if more := a.start("more"); more.Address == one.addr {
		t.Error("a container has the laptop's address")
	}

	open := one.connects(a, ca)
	var handshakes struct {
		Items []struct {
			Name      string
			Handshake time.Time
		}
	}
	if err := json.Unmarshal([]byte(b.cli("client", "ls", "-o", "json")), &handshakes); err != nil || len(handshakes.Items) != 2 {
		t.Fatalf("%v, %v", handshakes, err)
	}
	for _, c := range handshakes.Items {
		if time.Since(c.Handshake) > 10*time.Minute {
			t.Errorf("%s has last called at %s", c.Name, c.Handshake)
		}
	}
	b.cli("client", "rm", "laptop")
	a.eventually("the laptop is cut off", func() error {
		if answering(open, 300*time.Millisecond) == nil {
			return errors.New("its connection still works")
		}
		if one.ping(ca.Address) == nil || one.ping(cb.Address) == nil {
			return errors.New("it still reaches containers")
		}
		return nil
	})
	if err := two.ping(ca.Address, "-W", pingWait); err != nil {
		t.Errorf("the phone, which nobody has removed: %v", err)
	}
	a.eventually("the address cools", func() error {
		if out := a.cli("ipam", "show", one.addr); !strings.Contains(out, "cooling") {
			return fmt.Errorf("%s", out)
		}
		return nil
	})
}

// publicNamesAreOverridden sets records under a public domain, which the laptop and the container ca must get. The
// laptop and ca use the DNS server of a, and target is the container cb.
func publicNamesAreOverridden(l *laptop, a, b *node, target endpoint) {
	a.cli("dns", "set", "album.example.com", "192.168.1.77")
	a.cli("dns", "set", "*.example.com", "cb")
	container := a.asker("ca")
	for name, want := range map[string]string{"album.example.com": "192.168.1.77", "photos.example.com": target.Address} {
		container.becomes(name, want)
		a.eventually("the laptop resolves "+name, func() error {
			got, err := l.resolve(name)
			if err == nil && got != want {
				err = fmt.Errorf("it is %s, not %s", got, want)
			}
			return err
		})
	}
	b.eventually("trace follows the record", func() error {
		_, err := b.trace("laptop", "photos.example.com")
		return err
	})
	a.cli("dns", "rm", "*.example.com")
}

// clientsAreDiagnosed: trace and check know the paths of the laptop, which connects to a. Its names work behind
// a firewall that denies by default, and a warning opens that firewall for new nodes.
func clientsAreDiagnosed(t *testing.T, l *laptop, a, b *node) {
	for _, args := range [][]string{
		{"laptop", "ca"}, {"laptop", "cb"}, {"phone", "ca"}, {"phone", "cb"}, {"laptop", "phone"}, {"laptop", "b"},
		{"a", l.addr, "--probe"}, {"b", "laptop", "--probe"},
	} {
		if got, err := b.trace(args...); err != nil {
			t.Errorf("trace %v: %v\n%s", args, err, got)
		}
	}
	b.awaitTrace("ca", l.addr, "path-closed")
	b.awaitTrace("cb", "laptop", "path-closed")
	b.refuses(2, "only IPv4 addresses in the cluster", "trace", "laptop", "192.0.2.254")

	remove := a.filter("input", "iifname != stellar0 udp dport 53 drop")
	b.refuses(5, "dns-unreachable", "trace", "laptop", "cb")
	remove()

	a.host.Run(t, "sh", "-ec", "iptables-nft -A INPUT -i lo -j ACCEPT; iptables-nft -A INPUT -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT;"+
		"iptables-nft -A INPUT -s 192.0.2.0/24 -j ACCEPT; iptables-nft -P INPUT DROP")
	defer a.host.Run(t, "iptables-nft", "-P", "INPUT", "ACCEPT")
	a.eventually("the laptop resolves a name", func() error {
		_, err := l.ask("ca")
		return err
	})
	a.eventually("check finds nothing", func() error { return clean(a.checkReport()) })
	// A machine's name with a port means a program of that machine, and the fix opens only that port.
	b.refuses(5, "--dport 2222 -j ACCEPT", "trace", "laptop", a.name+":2222")
	a.host.Run(t, "iptables-nft", "-A", "INPUT", "-p", "tcp", "--dport", "2222", "-j", "ACCEPT")
	b.refuses(5, "no broken hop found", "trace", "laptop", a.name+".node.stellar.internal:2222")
	warning := func() string {
		var token struct{ Warning string }
		if err := json.Unmarshal([]byte(a.cli("cluster", "token", "create", "-o", "json")), &token); err != nil {
			t.Fatal(err)
		}
		return token.Warning
	}
	_, fix, warned := strings.Cut(warning(), "; on node a: ")
	fix, _ = cause.CutCaveat(fix)
	if a.host.Run(t, "sh", "-ec", fix); !warned || warning() != "" {
		t.Errorf("the fix %q leaves the warning %q", fix, warning())
	}
}

// clientsAreNoMore than containers: they reach no agent, speak for nobody else, and nothing
// beyond the cluster.
func clientsAreNoMore(t *testing.T, l *laptop, a, b *node, container string) {
	t.Helper()
	for _, n := range []*node{a, b} {
		host := netip.MustParsePrefix(a.subnetOf(n.name)).Addr()
		if n == a {
			host = host.Next()
		}
		l.reaches(a, host.String())
		if c, err := l.opens(netip.AddrPortFrom(host, 9640).String(), 2*time.Second); err == nil {
			c.Close()
			t.Errorf("the laptop reaches the agent of %s", n.name)
		}
	}
	if l.ping("192.0.2.254") == nil {
		t.Error("the laptop reaches what is outside the cluster")
	}
	l.host.Run(t, "ip", "address", "add", "172.16.0.77/32", "dev", l.device)
	if l.ping(container, "-I", "172.16.0.77") == nil {
		t.Error("the laptop speaks for another address")
	}
	l.host.Run(t, "ip", "address", "del", "172.16.0.77/32", "dev", l.device)
}

// pinging sends a ping each 100 ms, until the returned function is called.
func (l *laptop) pinging(addr string) (lost func() (sent, missing int)) {
	var end atomic.Bool
	done := make(chan [2]int)
	go func() {
		var n [2]int
		for ; !end.Load(); time.Sleep(100 * time.Millisecond) {
			n[0]++
			if l.ping(addr, "-W", pingWait) != nil {
				n[1]++
			}
		}
		done <- n
	}()
	return func() (int, int) {
		end.Store(true)
		n := <-done
		return n[0], n[1]
	}
}
