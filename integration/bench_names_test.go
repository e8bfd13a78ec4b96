//go:build release

package integration

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/miekg/dns"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/network/dns/control"
	"stellar.io/stellar/internal/network/dns/feeder"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
)

const (
	zoneNames   = 10_000
	zonePerNode = 1000 // of them on each machine
	askRounds   = 9
	askSeconds  = 2
	corednsPort = "5353"
)

// benchNames measures the DNS server of a node and CoreDNS with the same names, asked by
// the same container at the same address, in turns.
func benchNames(b *testing.B, t *table) {
	n := startNode(b, nodeOptions{mode: "bridge", build: installed(b, binary)})
	e := n.start(unique("ask"))
	asks := n.asker(e.Container)
	gateway := asks.c.RemoteAddr().(*net.UDPAddr).AddrPort().Addr()
	zone := fillZone(b, n, gateway, netip.MustParseAddr(e.Address))
	asks.becomes(zone.names[zoneNames-1]+inDefault, zone.addrs[zoneNames-1].String())
	ours, theirs := serverPID(b, n), startCoreDNS(b, n, gateway, zone)

	pid, err := n.containerd.TaskPID("default", e.Container)
	if err != nil {
		b.Fatal(err)
	}
	questions := zone.questions(b)
	ask := func(port string) func() float64 {
		return func() float64 { return dnsperf(b, n, pid, gateway.String(), port, questions) }
	}
	ask("53")() // warm
	ask(corednsPort)()
	rate := alternate("questions by dnsperf", scaled(askRounds), ask("53"), ask(corednsPort))
	t.spread(fmt.Sprintf("questions of a container for %d names", zoneNames), "/s", rate[0])
	t.spread("  CoreDNS "+corednsVersion(b), "/s", rate[1])
	t.ratio("questions / CoreDNS's", rate[0], rate[1])
	compareMemory(b, t, ours, theirs, ask)
}

// installed copies a program in small writes, as a package manager does. How much of a program is
// resident depends on how its file came into the page cache: one that the linker has just written
// lies in large folios, which the kernel maps whole.
func installed(b *testing.B, program string) string {
	b.Helper()
	data, err := os.ReadFile(program)
	if err != nil {
		b.Fatal(err)
	}
	f, err := os.OpenFile(filepath.Join(b.TempDir(), filepath.Base(program)), os.O_WRONLY|os.O_CREATE, 0o755)
	if err != nil {
		b.Fatal(err)
	}
	for part := range slices.Chunk(data, 64<<10) {
		_, werr := f.Write(part)
		err = errors.Join(err, werr)
	}
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		b.Fatal(err)
	}
	return f.Name()
}

// compareMemory compares the resident sets of the two servers, and their private parts too: the
// kernel maps and drops a program's pages as it likes, and ours are shared with the agent.
func compareMemory(b *testing.B, t *table, ours, theirs int, ask func(port string) func() float64) {
	ask("53")() // each is read right after its own load
	memory, private := memoryMB(b, ours, "VmRSS"), memoryMB(b, ours, "RssAnon")
	ask(corednsPort)()
	other, otherPrivate := memoryMB(b, theirs, "VmRSS"), memoryMB(b, theirs, "RssAnon")
	t.value("VmRSS of the DNS server after that", "MB", zoneNames, memory)
	t.value("  without its program's pages (RssAnon)", "MB", zoneNames, private)
	t.value("  CoreDNS", "MB", zoneNames, other)
	t.value("  CoreDNS without its program's pages", "MB", zoneNames, otherPrivate)
	t.value("VmRSS / CoreDNS's", "×", 1, memory/other)
	t.value("RssAnon / CoreDNS's", "×", 1, private/otherPrivate)
}

// namedZone is a state with names, and what tells them to a node's DNS server.
type namedZone struct {
	b      *testing.B
	feeder *feeder.Feeder
	own    *feeder.Announcer
	names  []string // below the network
	addrs  []netip.Addr

	mu    sync.Mutex // guards state
	state *ipam.State
}

// fillZone stops the agent of a node, which its DNS server survives, and does what that did:
// tells the server what the state says, here one with many containers on other machines.
func fillZone(b *testing.B, n *node, gateway, client netip.Addr) *namedZone {
	b.Helper()
	_ = n.stopAgent(syscall.SIGTERM)
	z := &namedZone{b: b, state: ipam.New()}
	socket := control.SocketOf(filepath.Join(n.dir, "run", "stellar.sock"))
	cl := control.NewClient(socket)
	defer cl.Close()
	status, err := cl.Status(b.Context())
	if err != nil {
		b.Fatal(err)
	}
	subnet := netip.PrefixFrom(client, 22).Masked()
	z.own = feeder.NewAnnouncer(feeder.AnnouncerConfig{
		Node: manyID(0), View: z.view, // it proposes nothing: the state lacks the node's leases
		Endpoints: func() ([]netip.Prefix, []directory.Lease) { return []netip.Prefix{subnet}, nil },
	})
	z.feeder = feeder.NewFeeder(feeder.FeederConfig{
		Node: manyID(0), Own: z.own,
		Socket: socket, Version: status.Version, Current: func() bool { return true }, Logger: slog.New(slog.DiscardHandler),
		Read: func(fn func(replica.View)) {
			z.view(func(s *ipam.State) { fn(replica.View{State: s, CaughtUp: true}) })
		},
		Settings: zone.Settings{Listen: gateway, Clients: []netip.Prefix{subnet}, Node: n.name},
	})
	z.apply(ipam.InitCluster{ClusterID: storeCluster, Network: ipam.DefaultNetwork, Prefix: netip.MustParsePrefix("172.16.0.0/12"), SubnetBits: 22})
	for i := range zoneNames/zonePerNode + 1 { // the first is the node itself
		id := manyID(i)
		z.apply(ipam.RegisterNode{Node: id, Name: fmt.Sprint("m", i), MachineID: string(id), Address: "192.0.2.1:9640", Version: "1", Mode: ipam.ModeBridge},
			ipam.ClaimSubnet{Node: id, Network: ipam.DefaultNetwork})
		if i > 0 {
			z.fill(id)
		}
	}
	ctx, cancel := context.WithCancel(context.Background())
	var tasks sync.WaitGroup
	tasks.Go(func() { _ = z.feeder.Run(ctx) }) // both return nil
	tasks.Go(func() { _ = z.own.Run(ctx) })
	b.Cleanup(func() {
		cancel()
		tasks.Wait()
	})
	return z
}

// fill gives a machine its containers.
func (z *namedZone) fill(node ipam.NodeID) {
	var sub ipam.Subnet
	for sub = range z.state.SubnetsOf(node) {
		break
	}
	addr := sub.Prefix.Addr().Next()
	for range zonePerNode {
		addr = addr.Next()
		name := fmt.Sprintf("container-%d", len(z.names))
		owner := hashedOwner(name)
		z.names, z.addrs = append(z.names, name), append(z.addrs, addr)
		z.apply(ipam.BindLease{Fence: sub.Fence(), Addr: addr, Owner: owner, Hostname: name},
			ipam.MarkLease{Fence: sub.Fence(), Addr: addr, Owner: owner, State: ipam.Attached})
	}
}

// hashedOwner returns a container with an id as nerdctl makes it, which gives it a second name.
func hashedOwner(name string) ipam.Owner {
	return ipam.Owner{Kind: ipam.OwnerContainer, Namespace: "default", ID: fmt.Sprintf("%x", sha256.Sum256([]byte(name))), Created: 1, Interface: "eth0"}
}

func (z *namedZone) view(fn func(*ipam.State)) {
	z.mu.Lock()
	defer z.mu.Unlock()
	fn(z.state)
}

func (z *namedZone) apply(c ...ipam.Command) {
	z.b.Helper()
	data, err := ipam.Envelope{Commands: c}.Encode()
	if err != nil {
		z.b.Fatal(err)
	}
	z.mu.Lock()
	out, err := z.state.Apply(z.state.Index()+1, data)
	z.mu.Unlock()
	for _, r := range out.Results {
		err = errors.Join(err, r.Err)
	}
	if err != nil {
		z.b.Fatal(err)
	}
	z.feeder.Applied(out.Deltas)
}

// questions writes what dnsperf asks: for each name once, in any order, then anew.
func (z *namedZone) questions(b *testing.B) string {
	b.Helper()
	var text strings.Builder
	for _, i := range rand.Perm(len(z.names)) {
		fmt.Fprintf(&text, "%s%s A\n", z.names[i], inDefault)
	}
	return written(b, "questions", text.String())
}

func written(b *testing.B, name, text string) string {
	b.Helper()
	path := filepath.Join(b.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		b.Fatal(err)
	}
	return path
}

// corednsDir is where deps.sh builds CoreDNS.
const corednsDir = "../.cache/coredns"

func corednsVersion(b *testing.B) string {
	b.Helper()
	version, err := os.ReadFile(filepath.Join(corednsDir, ".version"))
	if err != nil {
		b.Fatalf("CoreDNS is what names are compared with (`./packaging/deps.sh bench` brings it): %v", err)
	}
	return strings.TrimSpace(string(version))
}

// startCoreDNS starts it on the node's host, at the gateway as our server is, with the same
// names in a file as /etc/hosts is one. It returns its process.
func startCoreDNS(b *testing.B, n *node, gateway netip.Addr, z *namedZone) (pid int) {
	b.Helper()
	corednsVersion(b)
	program := installed(b, filepath.Join(corednsDir, "coredns"))
	var hosts strings.Builder
	for i, name := range z.names {
		fmt.Fprintf(&hosts, "%s %s%s\n", z.addrs[i], name, inDefault)
	}
	conf := written(b, "Corefile", fmt.Sprintf(".:%s {\n  bind %s\n  hosts %s\n}\n", corednsPort, gateway, written(b, "hosts", hosts.String())))
	cmd, start := n.host.Command(program, "-conf", conf)
	if err := start(); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	asks := &asker{n: n}
	if err := n.host.Do(func() error {
		c, err := net.Dial("udp", net.JoinHostPort(gateway.String(), corednsPort))
		asks.c = &dns.Conn{Conn: c}
		return err
	}); err != nil {
		b.Fatal(err)
	}
	defer asks.c.Close()
	asks.becomes(z.names[0]+inDefault, z.addrs[0].String())
	return cmd.Process.Pid
}

// serverPID is the process of a node's DNS server: who listens at its socket.
func serverPID(b *testing.B, n *node) int {
	b.Helper()
	c, err := net.Dial("unix", control.SocketOf(filepath.Join(n.dir, "run", "stellar.sock")))
	if err != nil {
		b.Fatal(err)
	}
	defer c.Close()
	raw, err := c.(*net.UnixConn).SyscallConn()
	if err != nil {
		b.Fatal(err)
	}
	var cred *unix.Ucred
	if e := raw.Control(func(fd uintptr) { cred, err = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) }); e != nil || err != nil {
		b.Fatal(e, err)
	}
	return int(cred.Pid)
}

var (
	dnsperfRate  = regexp.MustCompile(`Queries per second: +([\d.]+)`)
	dnsperfCodes = regexp.MustCompile(`Response codes: +NOERROR \d+ \(100.00%\)`)
)

// dnsperf asks from the network of a process for a while, and returns how many questions
// were answered in a second.
func dnsperf(b *testing.B, n *node, pid int, server, port, questions string) float64 {
	b.Helper()
	out, err := n.host.Output("nsenter", "-t", strconv.Itoa(pid), "-n", "dnsperf", "-s", server, "-p", port, "-d", questions, "-l", strconv.Itoa(askSeconds), "-c", "8")
	m := dnsperfRate.FindStringSubmatch(out)
	if err != nil || m == nil || !dnsperfCodes.MatchString(out) {
		b.Fatalf("dnsperf at %s:%s: %v\n%s", server, port, err, out)
	}
	rate, err := strconv.ParseFloat(m[1], 64)
	if err != nil {
		b.Fatal(err)
	}
	return rate
}
