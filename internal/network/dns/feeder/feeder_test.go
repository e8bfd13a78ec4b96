package feeder

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/internal/network/dns/server"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/testx/dnstest"
	"stellar.io/stellar/internal/testx/wait"
	"stellar.io/stellar/ipam"
)

// store is a state that commands are applied to.
type store struct {
	t      *testing.T
	mu     sync.Mutex // guards state
	state  *ipam.State
	feeder *Feeder
}

func (s *store) View(fn func(*ipam.State)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	fn(s.state)
}

func (s *store) apply(c ...ipam.Command) {
	s.t.Helper()
	data, err := ipam.Envelope{Commands: c}.Encode()
	if err != nil {
		s.t.Fatal(err)
	}
	s.mu.Lock()
	out, err := s.state.Apply(s.state.Index()+1, data)
	s.mu.Unlock()
	for _, r := range out.Results {
		if r.Err != nil {
			err = r.Err
		}
	}
	if err != nil {
		s.t.Fatal(err)
	}
	s.feeder.Applied(out.Deltas)
}

// serveControl serves the local socket of a new server until the returned function is called.
func serveControl(t *testing.T, socket string) (*server.Server, func()) {
	t.Helper()
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	s := server.New(server.Config{StateFile: stateFileOf(socket)})
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Control(ctx, l, func(int) {}) }()
	return s, func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
}

// TestFeeder: what happens to a cluster's containers is answered, by a server that has come
// anew as well, and nothing is denied when the agent has gone.
func TestFeeder(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "dns.sock")
	s := &store{t: t, state: ipam.New()}
	s.feeder = NewFeeder(FeederConfig{Socket: socket, Read: s.Read, Current: func() bool { return true }, Logger: slog.New(slog.DiscardHandler)})
	ctx, cancel := context.WithCancel(context.Background())
	var tasks sync.WaitGroup
	defer tasks.Wait()
	defer cancel()
	tasks.Go(func() { _ = s.feeder.Run(ctx) })

	subnet := netip.MustParsePrefix("172.16.0.0/22")
	s.apply(ipam.InitCluster{ClusterID: string(nodeB), Network: ipam.DefaultNetwork, Prefix: netip.MustParsePrefix("172.16.0.0/12"), SubnetBits: 22},
		ipam.RegisterNode{Node: nodeA, Name: "Alpha", MachineID: "m", Address: "192.0.2.1:9640", Version: "1", Mode: ipam.ModeBridge},
		ipam.ClaimSubnet{Node: nodeA, Network: ipam.DefaultNetwork})
	fence := ipam.Fence{Node: nodeA, Subnet: ipam.SubnetKey{Network: ipam.DefaultNetwork, Prefix: subnet}, Epoch: ipam.Epoch{Generation: 1, Counter: 1}}
	owner := ipam.Owner{Kind: ipam.OwnerContainer, Namespace: "default", ID: "db", Created: 1, Interface: "eth0"}
	at := addr("172.16.0.2")
	mark := func(state ipam.LeaseState) {
		s.apply(ipam.MarkLease{Fence: fence, Addr: at, Owner: owner, State: state})
	}

	server, end := serveControl(t, socket)
	defer func() { end() }()
	want := func(what, name string, code int, value string) {
		t.Helper()
		wait.Until(t, what, func() error {
			a := server.Zone().Resolve(dns.Question{Name: name + "." + zone.Domain, Qtype: dns.TypeA}, at)
			if a.Code != code || dnstest.Values(a.RRs) != value {
				return fmt.Errorf("%s is %s %q, want %s %q", name, dns.RcodeToString[a.Code], dnstest.Values(a.RRs), dns.RcodeToString[code], value)
			}
			return nil
		})
	}
	want("a machine", "alpha.node", 0, "192.0.2.1")
	s.apply(ipam.BindLease{Fence: fence, Addr: at, Owner: owner})
	mark(ipam.Attached)
	want("attached", "db.default", 0, "172.16.0.2")
	mark(ipam.Bound)
	want("stopped", "db.default", dns.RcodeNameError, "")
	mark(ipam.Attached)
	want("started again", "db.default", 0, "172.16.0.2")

	end()
	server, end = serveControl(t, socket)
	want("another server", "db.default", 0, "172.16.0.2")
	want("another server", "nobody.default", dns.RcodeNameError, "")
	s.apply(ipam.BindLease{Fence: fence, Addr: at, Owner: owner, Hostname: "main"})
	want("renamed", "main.default", 0, "172.16.0.2")
	want("its id", "db.default", 0, "172.16.0.2")
	s.apply(ipam.SetLeaseNames{Fence: fence, Addr: at, Owner: owner, Names: ipam.LeaseNames{Primary: "next", Aliases: "sql"}})
	want("an alias", "sql.default", 0, "172.16.0.2")
	want("renamed again", "main.default", dns.RcodeNameError, "")

	cancel()
	tasks.Wait()
	want("without an agent", "next.default", 0, "172.16.0.2")
	want("without an agent", "nobody.default", dns.RcodeRefused, "")
}

// TestStartsOneServer: a server that takes a while to answer is not started again and again.
func TestStartsOneServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var started atomic.Int64
		f := NewFeeder(FeederConfig{
			Socket: filepath.Join(t.TempDir(), "dns"), Logger: slog.New(slog.DiscardHandler),
			Start: func() error { started.Add(1); return nil },
		})
		ctx, cancel := context.WithTimeout(t.Context(), startAfter-retryPause)
		defer cancel()
		if err := f.Run(ctx); err != nil || started.Load() != 1 {
			t.Errorf("%d servers were started, %v", started.Load(), err)
		}
	})
}

// TestRemovedNode: the names of its containers go with it.
func TestRemovedNode(t *testing.T) {
	t.Parallel()
	s := &store{t: t, state: ipam.New(), feeder: NewFeeder(FeederConfig{Current: func() bool { return true }})}
	s.feeder.cfg.Read = s.Read
	s.apply(ipam.InitCluster{ClusterID: string(nodeB), Network: ipam.DefaultNetwork, Prefix: netip.MustParsePrefix("172.16.0.0/12"), SubnetBits: 22},
		ipam.RegisterNode{Node: nodeA, Name: "alpha", MachineID: "m", Address: "192.0.2.1:9640", Version: "1", Mode: ipam.ModeBridge},
		ipam.ClaimSubnet{Node: nodeA, Network: ipam.DefaultNetwork})
	fence := ipam.Fence{Node: nodeA, Subnet: ipam.SubnetKey{Network: ipam.DefaultNetwork, Prefix: netip.MustParsePrefix("172.16.0.0/22")}, Epoch: ipam.Epoch{Generation: 1, Counter: 1}}
	owner := ipam.Owner{Kind: ipam.OwnerContainer, Namespace: "default", ID: "db", Created: 1, Interface: "eth0"}
	s.apply(ipam.BindLease{Fence: fence, Addr: addr("172.16.0.2"), Owner: owner}, ipam.MarkLease{Fence: fence, Addr: addr("172.16.0.2"), Owner: owner, State: ipam.Attached})
	z := zone.NewZone()
	tell := func() {
		for _, u := range s.feeder.news() {
			z.Apply(u)
		}
	}
	tell()
	if len(z.All().Hosts) != 1 {
		t.Fatalf("hosts: %v", z.All().Hosts)
	}
	s.apply(ipam.RemoveNode{Node: nodeA, Force: true})
	tell()
	if len(z.All().Hosts)+len(z.All().Machines) != 0 {
		t.Errorf("after the removal: %v, %v", z.All().Hosts, z.All().Machines)
	}
}

func (s *store) Read(fn func(replica.View)) {
	s.View(func(state *ipam.State) { fn(replica.View{State: state, CaughtUp: true}) })
}

// stateFileOf returns where the server of serveControl saves its zone.
func stateFileOf(socket string) string { return socket + ".json" }
