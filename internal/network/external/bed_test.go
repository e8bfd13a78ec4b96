package external

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/agent"
	"stellar.io/stellar/internal/base/workload"
	"stellar.io/stellar/internal/service/attachments/owned"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
	"stellar.io/stellar/raftstore/holder"
)

const (
	envOwnHost = "EXTERNAL_TEST_OWN_HOST"
	nodeID     = "0123456789abcdef0123456789abcdef"
	agentPort  = 9640
)

var (
	clusterRange = netip.MustParsePrefix("172.16.0.0/12")
	// subnets divides the node's subnet between two networks, which the kernel treats as one.
	subnets = map[string]netip.Prefix{"default": netip.MustParsePrefix("172.16.0.0/25"), "other": netip.MustParsePrefix("172.16.0.128/25")}
)

// bed is a host with the real agent and the real kernel, a client container, and a device with the addresses
// 192.168.1.50 and 192.168.1.51. The host has 192.168.1.12. The test's process is the host.
type bed struct {
	t              *testing.T
	dir            string
	mode           ipam.Mode
	client, device *testx.NetNS
	leases         *fakeLeases
	boots          int

	keeper *Keeper
	agent  *agent.Agent
	stop   func() // stops the agent and the keeper

	index atomic.Uint64 // the cluster's latest log entry; 0: there is no leader

	mu   sync.Mutex // guards view
	view View
}

// onHost runs a test for each attach mode, each in a process with network and mount namespaces of its own.
func onHost(t *testing.T, test func(*bed)) {
	need.Root(t)
	need.Programs(t, "unshare", "ip")
	for _, mode := range []ipam.Mode{ipam.ModeBridge, ipam.ModeRouted} {
		t.Run(mode.String(), func(t *testing.T) {
			if os.Getenv(envOwnHost) != "" {
				test(newBed(t, mode))
				return
			}
			t.Parallel()
			self, err := os.Executable()
			if err != nil {
				t.Fatal(err)
			}
			pattern := "^" + strings.ReplaceAll(t.Name(), "/", "$/^") + "$"
			cmd := exec.CommandContext(t.Context(), "unshare", "--net", "--mount", self, "-test.run="+pattern, "-test.v")
			cmd.Env = append(os.Environ(), envOwnHost+"=1")
			if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "--- PASS: "+t.Name()) {
				t.Fatalf("%v\n%s", err, out)
			}
		})
	}
}

func newBed(t *testing.T, mode ipam.Mode) *bed {
	b := &bed{t: t, dir: t.TempDir(), mode: mode, leases: &fakeLeases{held: map[ipam.Owner]holder.Lease{}}}
	b.must(unix.Mount("none", "/run", "tmpfs", 0, ""))
	t.Cleanup(func() { b.must(Mounts(b.dir).Clean()) })
	b.client, b.device = testx.NewNetNS(t), testx.NewNetNS(t)
	b.run(`ip link set lo up; ip link add lan up type veth peer name eth0 netns ` + b.device.Name + `
		ip address add 192.168.1.12/24 dev lan; ip route add default via 192.168.1.1`)
	b.device.Run(t, "sh", "-ec", `ip link set eth0 up; ip address add 192.168.1.50/24 dev eth0; ip address add 192.168.1.51/24 dev eth0`)

	gateway := netsetup.RoutedGateway
	if mode == ipam.ModeBridge {
		gateway = netip.MustParseAddr("172.16.0.1")
	}
	b.view = View{
		Networks: []Network{{Name: "default", Subnet: subnets["default"], Gateway: gateway}, {Name: "other", Subnet: subnets["other"], Gateway: gateway}},
		Ranges:   []netip.Prefix{clusterRange}, AgentPorts: Ports{{unix.IPPROTO_TCP, agentPort, agentPort}},
	}
	b.start()
	t.Cleanup(func() { b.stop() })
	b.attachClient()
	return b
}

func (b *bed) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

// run runs a script on the host.
func (b *bed) run(script string) string {
	b.t.Helper()
	out, err := exec.CommandContext(b.t.Context(), "sh", "-ec", script).CombinedOutput()
	if err != nil {
		b.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

// start starts the agent and the keeper with the files and the kernel's state of the last ones.
func (b *bed) start() {
	kernel, err := netsetup.New(netsetup.Config{
		Node: nodeID, Network: clusterRange, Subnet: netip.MustParsePrefix("172.16.0.0/24"), Mode: b.mode, Masquerade: true, Uplinks: []string{"lan"},
	})
	b.must(err)
	b.must(kernel.Ensure(b.t.Context()))
	log := slog.New(slog.NewTextHandler(os.Stderr, nil))
	b.agent = agent.New(agent.Config{
		Node: nodeID, Leases: b.leases, Network: agent.Kernel(kernel), Networks: twoNetworks{}, Logger: log,
		Dir: filepath.Join(b.dir, "requests"), Boot: fmt.Sprint("boot", b.boots),
	})
	b.keeper = New(Config{
		File: filepath.Join(b.dir, File), Mounts: Mounts(b.dir), Endpoints: owned.Endpoints{Agent: b.agent, CNINetwork: Namespace}, Logger: log,
		View: b.currentView, CanLease: func(string) error { return nil }, Revision: b.revision,
	})
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	for _, run := range []func(context.Context) error{b.agent.Run, b.keeper.Run} {
		running.Go(func() {
			if err := run(ctx); err != nil && ctx.Err() == nil {
				b.t.Error(err)
			}
		})
	}
	b.stop = sync.OnceFunc(func() {
		cancel()
		running.Wait()
		b.must(kernel.Close())
	})
}

func (b *bed) revision(context.Context) (ipam.Revision, error) {
	index := b.index.Load()
	if index == 0 {
		return ipam.Revision{}, errors.New("no leader")
	}
	return ipam.Revision{Generation: 1, Index: index}, nil
}

func (b *bed) attachClient() {
	_, err := b.agent.Add(b.t.Context(), agent.Request{Network: "test", ContainerID: "client", Ifname: "eth0", NetNS: b.client.Path})
	b.must(err)
}

// reboot drops the services' namespaces, and starts an agent that sees another boot.
func (b *bed) reboot() {
	b.stop()
	b.must(Mounts(b.dir).Clean())
	b.boots++
	b.start()
	b.attachClient()
}

func (b *bed) currentView() View {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.view
}

func (b *bed) changeView(change func(*View)) {
	b.mu.Lock()
	b.view.Networks = slices.Clone(b.view.Networks)
	change(&b.view)
	b.mu.Unlock()
	b.keeper.Changed()
}

// add adds the service "NAME TARGET NETWORK PORTS…", and returns its lease.
func (b *bed) add(text string) netip.Addr {
	b.t.Helper()
	s := mustParse(b.t, text)
	b.must(b.keeper.Add(b.t.Context(), s))
	return b.keeper.Status(s).Lease
}

// serve answers each line and each datagram at an address with "NAME CLIENT". A nil namespace stands for the host.
func (b *bed) serve(ns *testx.NetNS, name, addr string) {
	var listener net.Listener
	var socket net.PacketConn
	listen := func() (err error) {
		if listener, err = net.Listen("tcp4", addr); err == nil {
			socket, err = net.ListenPacket("udp4", addr)
		}
		return err
	}
	if ns == nil {
		b.must(listen())
	} else {
		b.must(ns.Do(listen))
	}
	b.t.Cleanup(func() { b.must(errors.Join(listener.Close(), socket.Close())) })
	answer := func(client net.Addr) []byte {
		return fmt.Appendln(nil, name, netip.MustParseAddrPort(client.String()).Addr())
	}
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go func() {
				defer conn.Close()
				for lines := bufio.NewScanner(conn); lines.Scan(); {
					_, _ = conn.Write(answer(conn.RemoteAddr())) // The client notices a failure.
				}
			}()
		}
	}()
	go func() {
		buffer := make([]byte, 64)
		for _, from, err := socket.ReadFrom(buffer); err == nil; _, from, err = socket.ReadFrom(buffer) {
			_, _ = socket.WriteTo(answer(from), from) // The client asks again.
		}
	}()
}

// dial connects from the client container.
func (b *bed) dial(protocol string, addr netip.Addr, port uint16) (conn net.Conn, err error) {
	err = b.client.Do(func() (err error) {
		conn, err = net.DialTimeout(protocol, netip.AddrPortFrom(addr, port).String(), time.Second)
		return err
	})
	if err == nil {
		b.t.Cleanup(func() { _ = conn.Close() }) // The test has read what it needs.
	}
	return conn, err
}

// ask sends a line and returns the answer.
func ask(conn net.Conn, timeout time.Duration) (string, error) {
	if err := conn.SetDeadline(time.Now().Add(timeout)); err != nil {
		return "", err
	}
	if _, err := conn.Write([]byte("?\n")); err != nil {
		return "", err
	}
	line, err := bufio.NewReader(conn).ReadString('\n')
	return strings.TrimSpace(line), err
}

// wantAnswer waits until a port gives the answer, and returns the open connection.
func (b *bed) wantAnswer(protocol string, addr netip.Addr, port uint16, want string) (conn net.Conn) {
	b.t.Helper()
	wait.Until(b.t, fmt.Sprintf("%s port %d answers", protocol, port), func() (err error) {
		if conn, err = b.dial(protocol, addr, port); err != nil {
			return err
		}
		return answers(conn, time.Second, want)
	})
	return conn
}

func answers(conn net.Conn, timeout time.Duration, want string) error {
	got, err := ask(conn, timeout)
	if err == nil && got != want {
		return fmt.Errorf("got %q, want %q", got, want)
	}
	return err
}

// wantRefusal waits until the namespace refuses a port. An answer fails the test at once.
func (b *bed) wantRefusal(protocol string, addr netip.Addr, port uint16) {
	b.t.Helper()
	wait.Until(b.t, fmt.Sprintf("%s port %d is refused", protocol, port), func() error {
		conn, err := b.dial(protocol, addr, port)
		if err == nil {
			_, err = ask(conn, time.Second)
		}
		if err == nil {
			b.t.Fatalf("%s port %d answers", protocol, port)
		}
		if errors.Is(err, unix.ECONNREFUSED) {
			return nil
		}
		return err
	})
}

// wantProblem waits until the named service's problem contains a text. The empty text stands for no problem.
func (b *bed) wantProblem(name, want string) {
	b.t.Helper()
	wait.Until(b.t, fmt.Sprintf("service %s has the problem %q", name, want), func() error {
		s, err := b.keeper.Find(name)
		if err != nil {
			return err
		}
		problem := b.keeper.Status(s).Problem
		if want == "" {
			return problem
		}
		if !strings.Contains(fmt.Sprint(problem), want) {
			return fmt.Errorf("the problem is %s", fmt.Sprint(problem))
		}
		return nil
	})
}

// wantServices waits until exactly the named services have a namespace and a lease.
func (b *bed) wantServices(want ...string) {
	b.t.Helper()
	wait.Until(b.t, fmt.Sprint("the kernel has the services ", want), func() error {
		var leased []string
		for _, lease := range b.leases.All() {
			if IsOwner(lease.Owner) {
				leased = append(leased, lease.Owner.ID)
			}
		}
		slices.Sort(leased)
		mounted, err := Mounts(b.dir).Names()
		if err == nil && (!slices.Equal(mounted, want) || !slices.Equal(leased, want)) {
			return fmt.Errorf("namespaces %v, leases %v", mounted, leased)
		}
		return err
	})
}

type twoNetworks struct {
	agent.DockerNetworks // The tests have no Docker containers.
}

func (twoNetworks) Names() []string                                  { return []string{"default", "other"} }
func (twoNetworks) Admits(string, string) bool                       { return true }
func (twoNetworks) Gone(netip.Addr) bool                             { return false }
func (twoNetworks) Internal(string) bool                             { return false }
func (twoNetworks) Fingerprints() map[string]string                  { return nil }
func (twoNetworks) PlaceService(workload.Container) workload.Verdict { return workload.Placed }

// fakeLeases implements agent.Leases. It never gives out an address twice, so a lost lease shows as a new address.
type fakeLeases struct {
	mu    sync.Mutex // guards all
	held  map[ipam.Owner]holder.Lease
	given int
	full  string // the network that has no free address
}

func (f *fakeLeases) fill(network string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.full = network
}

func (f *fakeLeases) Bind(_ context.Context, r holder.BindRequest) (holder.Lease, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if lease, ok := f.held[r.Owner]; ok {
		return lease, nil
	}
	if r.Network == f.full {
		return holder.Lease{}, ipam.ErrNoAvailableIP
	}
	f.given++
	addr := subnets[r.Network].Addr().As4()
	addr[3] += byte(f.given + 1)
	var lease holder.Lease
	lease.Owner, lease.Addr, lease.Network = r.Owner, netip.AddrFrom4(addr), r.Network
	f.held[r.Owner] = lease
	return lease, nil
}

func (f *fakeLeases) Release(_ context.Context, o ipam.Owner) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.held, o)
	return nil
}

func (f *fakeLeases) Attached(ipam.Owner, bool) {}

func (f *fakeLeases) Lookup(o ipam.Owner) (holder.Lease, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	lease, ok := f.held[o]
	return lease, ok
}

func (f *fakeLeases) All() []holder.Lease {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Collect(maps.Values(f.held))
}
