//go:build faults || release

package integration

import (
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/miekg/dns"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nsx"
	"stellar.io/stellar/internal/testx/scenario"
)

// controlAddress and largeReply are those of `probe respond`.
var controlAddress = netip.MustParseAddrPort("127.0.0.1:7099")

const largeReply = 6000

// A probe sends its datagram up to maxSends times, resendInterval apart.
const (
	maxSends       = 3
	resendInterval = 300 * time.Millisecond
)

// netnsRef names a network namespace without keeping it alive.
type netnsRef struct {
	path  string
	inode uint64 // tells a reused pid
}

func (c *scenarioCluster) netnsAt(path string) netnsRef {
	var st unix.Stat_t
	c.must(unix.Stat(path, &st))
	return netnsRef{path, st.Ino}
}

func (r netnsRef) do(f func() error) error {
	ns, err := netns.GetFromPath(r.path)
	if err != nil {
		return fmt.Errorf("open %s: %w", r.path, err)
	}
	defer ns.Close()
	var st unix.Stat_t
	if err := unix.Fstat(int(ns), &st); err != nil || st.Ino != r.inode {
		return fmt.Errorf("%s is another namespace now", r.path)
	}
	return nsx.Do(ns, f)
}

// dial begins to connect a socket of the namespace. The first read or write waits for the result,
// so a probe that gets no answer blocks no thread.
func (r netnsRef) dial(proto string, to netip.AddrPort, timeout time.Duration) (*os.File, error) {
	kind, fd := map[string]int{"tcp": unix.SOCK_STREAM, "udp": unix.SOCK_DGRAM}[proto], -1
	family, address := unix.AF_INET6, unix.Sockaddr(&unix.SockaddrInet6{Addr: to.Addr().As16(), Port: int(to.Port())})
	if to.Addr().Is4() {
		family, address = unix.AF_INET, &unix.SockaddrInet4{Addr: to.Addr().As4(), Port: int(to.Port())}
	}
	if err := r.do(func() (err error) {
		fd, err = unix.Socket(family, kind|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
		return err
	}); err != nil {
		return nil, err
	}
	if err := unix.Connect(fd, address); err != nil && !errors.Is(err, unix.EINPROGRESS) {
		return nil, errors.Join(err, unix.Close(fd))
	}
	conn := os.NewFile(uintptr(fd), to.String())
	return conn, conn.SetDeadline(time.Now().Add(timeout))
}

// exchange sends a request and returns the reply: by TCP all until the end, by UDP one datagram.
func (r netnsRef) exchange(proto string, to netip.AddrPort, request string, timeout time.Duration) (string, error) {
	return r.exchangeWithSends(maxSends, proto, to, request, timeout)
}

func (r netnsRef) exchangeWithSends(sends int, proto string, to netip.AddrPort, request string, timeout time.Duration) (string, error) {
	conn, err := r.dial(proto, to, timeout)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	if proto == "tcp" {
		if request != "" {
			if _, err := conn.WriteString(request); err != nil {
				return "", err
			}
		}
		reply, err := io.ReadAll(conn)
		return string(reply), err
	}
	buf := make([]byte, 1500)
	for sent := 1; ; sent++ {
		last, limit := sent == sends || timeout <= resendInterval, resendInterval
		if last {
			limit = timeout
		}
		if _, err := conn.WriteString(request); err != nil {
			return "", err
		}
		if err := conn.SetDeadline(time.Now().Add(limit)); err != nil {
			return "", err
		}
		if n, err := conn.Read(buf); last || !errors.Is(err, os.ErrDeadlineExceeded) {
			return string(buf[:n]), err
		}
		if err := conn.SetDeadline(time.Time{}); err != nil {
			return "", err
		}
	}
}

// observation is where the parts of a world are at one moment. It does not change, so probes can
// use it while an event happens.
type observation struct {
	world       *scenario.World
	sources     map[scenario.Source]netnsRef
	addresses   map[scenario.Endpoint]netip.Addr
	onInterface map[scenario.Endpoint]netip.Addr // see scenarioContainer
	hosts       []map[scenario.Address]string
	hostsIPv6   []map[scenario.Address]string
	laptopDNS   netip.Addr
}

// observe also gives the stranger its routes, by the links that it has to nodes.
func (c *scenarioCluster) observe() *observation {
	w, router := c.world, c.internet.lan.Outside
	o := &observation{world: w, addresses: map[scenario.Endpoint]netip.Addr{scenario.Outside: netip.MustParseAddr(outsideAddress)}}
	o.sources = map[scenario.Source]netnsRef{{Kind: scenario.FromInternet}: c.netnsAt(router.Path)}
	o.onInterface = map[scenario.Endpoint]netip.Addr{}
	var routes []string
	for i, container := range w.Containers {
		found, node := c.containers[i], container.Node
		o.sources[scenario.Source{Kind: scenario.FromContainer, Index: i}] = found.netns
		for network, address := range found.addresses {
			o.addresses[scenario.Endpoint{Container: i, Network: network}] = address
			own, bridged := found.onInterface[network]
			if bridged {
				o.onInterface[scenario.Endpoint{Container: i, Network: network}] = own
			}
			if w.On(node) && w.Kind(node) == scenario.Public {
				if bridged && !w.ConnectsBridges {
					routes = append(routes, fmt.Sprintf("route replace %s via %s dev %s onlink table 7", own, c.publicAddress(w, node), c.nodes[node].port))
				}
				routes = append(routes, fmt.Sprintf("route replace %s via %s dev %s onlink table 7", address, c.publicAddress(w, node), c.nodes[node].port))
				if w.Sites[w.Nodes[node].Site].IPv6 {
					routes = append(routes, fmt.Sprintf("route replace %s via fe80::2 dev %s table 7", ipv6Of(address), c.nodes[node].port))
				}
			}
		}
	}
	router.Run(c.t, "ip", "-batch", writeConfig(c.t, strings.Join(routes, "\n")))
	for i, m := range c.nodes {
		o.sources[scenario.Source{Kind: scenario.FromHost, Index: i}] = c.netnsAt(m.host.Path)
		o.sources[scenario.Source{Kind: scenario.FromGuest, Index: i}] = m.guest
		if m.neighbor != nil {
			o.sources[scenario.Source{Kind: scenario.FromNeighbor, Index: i}] = c.netnsAt(m.neighbor.Path)
		}
		o.hosts = append(o.hosts, map[scenario.Address]string{
			scenario.AtLAN: c.lanAddress(w, i), scenario.AtPublic: c.publicAddress(w, i), scenario.AtSecondLink: secondAddress(i),
			scenario.AtLoopback: "127.0.0.1", scenario.AtInternet: routerAddress,
		})
		o.hostsIPv6 = append(o.hostsIPv6, map[scenario.Address]string{
			scenario.AtLAN: c.globalAddress(w, i), scenario.AtPublic: c.globalAddress(w, i), scenario.AtSecondLink: secondAddressIPv6(i),
			scenario.AtLoopback: "::1", scenario.AtInternet: routerAddressIPv6,
		})
	}
	if c.laptop != nil {
		o.sources[scenario.Source{Kind: scenario.FromLaptop, Index: w.Laptop.ID}] = c.netnsAt(c.laptop.host.Path)
		o.laptopDNS = netip.MustParseAddr(c.laptop.dns)
	}
	return o
}

// address returns the address by which a source knows an endpoint.
func (o *observation) address(from scenario.Source, e scenario.Endpoint, ipv6 bool) netip.Addr {
	switch {
	case ipv6:
		return ipv6Of(o.addresses[e])
	case o.world.OnOneBridge(from, e):
		return o.onInterface[e]
	}
	return o.addresses[e]
}

func (o *observation) hostAddress(node int, at scenario.Address, ipv6 bool) netip.Addr {
	if ipv6 {
		return netip.MustParseAddr(o.hostsIPv6[node][at])
	}
	return netip.MustParseAddr(o.hosts[node][at])
}

func (o *observation) target(p scenario.Path) netip.AddrPort {
	e := scenario.Endpoint{Container: p.To, Network: p.Network}
	addr := o.address(p.From, e, p.IPv6)
	own, bridged := o.onInterface[e]
	if managed := bridged && !o.world.ConnectsBridges; managed && p.Port == scenario.SecondPort { // as if it had announced that address
		addr = own
	}
	if p.At != scenario.AtContainer {
		addr = o.hostAddress(o.world.Host(p), p.At, p.IPv6)
	}
	return netip.AddrPortFrom(addr, uint16(p.Port))
}

// hostOf returns the start of addr with a port.
func hostOf(addr netip.Addr) string {
	return strings.TrimSuffix(netip.AddrPortFrom(addr, 0).String(), "0")
}

// reaches returns an error unless the right port of the right container answers in full, and sees
// another container and the stranger under their own addresses. The target of an external service sees seenByTarget.
func (o *observation) reaches(p scenario.Path, timeout time.Duration) error {
	return o.reachesWithSends(maxSends, p, timeout)
}

func (o *observation) reachesWithSends(sends int, p scenario.Path, timeout time.Duration) error {
	request := map[string]string{"udp": "?"}[p.Proto]
	reply, err := o.sources[p.From].exchangeWithSends(sends, p.Proto, o.target(p), request, timeout)
	if err != nil {
		return fmt.Errorf("after %d bytes: %w", len(reply), err)
	}
	container := o.world.Containers[p.To]
	want := fmt.Sprintf("%s %d ", container.Name, scenario.FirstPort+p.Port-container.HostPort)
	switch {
	case p.Forwarded:
		want = container.Name + " " + strconv.Itoa(p.Port) + " "
	case p.At == scenario.AtInternet:
		want = internetReply(p) + o.seenByInternet(p)
	case p.At == scenario.AtContainer:
		want = container.Name + " " + strconv.Itoa(p.Port) + " "
		if p.From.Kind == scenario.FromContainer && !o.world.SeesGateway(p) {
			want += hostOf(o.address(scenario.Source{Kind: scenario.FromContainer, Index: p.To}, scenario.Endpoint{Container: p.From.Index, Network: o.world.SourceNetwork(p)}, p.IPv6))
		}
	}
	if p.From.Kind == scenario.FromInternet && !o.world.SeesGateway(p) {
		want += hostOf(o.hostAddress(0, scenario.AtInternet, p.IPv6))
	}
	if p.At != scenario.AtInternet && o.world.IsExternal(p.To) {
		want = fmt.Sprintf("%s %d %s", container.Name, p.Port, hostOf(o.seenByTarget(p.To)))
	}
	if !strings.HasPrefix(reply, want) || p.Proto == "tcp" && len(reply) != largeReply {
		return fmt.Errorf("%s answers %q in %d bytes, want %q", o.target(p), strings.TrimSpace(reply), len(reply), want)
	}
	return nil
}

// reachesRedialing is reaches for a UDP path, but takes a new socket if the first datagram is lost.
func (o *observation) reachesRedialing(p scenario.Path, timeout time.Duration) error {
	if err := o.reachesWithSends(1, p, resendInterval); !errors.Is(err, os.ErrDeadlineExceeded) {
		return err
	}
	return o.reachesWithSends(maxSends-1, p, timeout)
}

// isClosed returns an error if a path answers. A datagram carries tag, by which a responder also
// reports one whose answer is lost.
func (o *observation) isClosed(p scenario.Path, tag string) error {
	request := map[string]string{"udp": tag}[p.Proto]
	if reply, _ := o.sources[p.From].exchange(p.Proto, o.target(p), request, 300*time.Millisecond); reply != "" { // any error means closed
		return fmt.Errorf("it is open: %s answers %q", o.target(p), strings.TrimSpace(reply))
	}
	return nil
}

// lookup returns the addresses of a name. A container asks with its own resolver files.
func (o *observation) lookup(l scenario.Lookup) ([]string, error) {
	if l.From.Kind == scenario.FromContainer {
		reply, err := o.sources[l.From].exchange("tcp", controlAddress, map[bool]string{false: "lookup ", true: "lookup6 "}[l.AAAA]+l.Name+"\n", 15*time.Second)
		if err == nil && strings.HasPrefix(reply, "error: ") {
			return nil, errors.New(reply)
		}
		return strings.Fields(reply), err
	}
	name := l.Name
	if !strings.Contains(name, ".") {
		name += ".default.stellar.internal"
	}
	query, err := new(dns.Msg).SetQuestion(name+".", dns.TypeA).Pack()
	if err != nil {
		return nil, err
	}
	reply, err := o.sources[l.From].exchange("udp", netip.AddrPortFrom(o.laptopDNS, 53), string(query), 5*time.Second)
	if err != nil {
		return nil, err
	}
	var msg dns.Msg
	err = msg.Unpack([]byte(reply))
	var addrs []string
	for _, rr := range msg.Answer {
		if a, ok := rr.(*dns.A); ok {
			addrs = append(addrs, a.A.String())
		}
	}
	return addrs, err
}
