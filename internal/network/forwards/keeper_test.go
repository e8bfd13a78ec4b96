package forwards

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/linux/portforward"
	"stellar.io/stellar/internal/network/dns/feeder"
	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/netsetup"
	"stellar.io/stellar/routes"
)

// keeperBed runs the Keeper and the Announcer of one node, in a cluster of the nodes server, home and attic. Its
// netsetup.Network is never set up, so it stores each Spec and leaves the kernel alone.
type keeperBed struct {
	t          *testing.T
	self       string
	keeper     *Keeper
	announcer  *feeder.Announcer
	plans      atomic.Int64 // how often the Keeper has planned
	proposals  atomic.Int64 // how often the Keeper has tried to commit a command
	leaderless atomic.Bool
	removedAt  atomic.Uint64 // the log index at which this node has removed its external services

	mu        sync.Mutex // guards the fields below
	state     *ipam.State
	index     uint64
	endpoints []directory.Lease
}

var keeperNodes = []string{"server", "home", "attic"}

func nodeID(name string) ipam.NodeID {
	return ipam.NodeID(strings.Repeat(string(rune('a'+slices.Index(keeperNodes, name))), 32))
}

// onNode runs a test in fake time, which begins just after an audit.
func onNode(t *testing.T, self string, test func(*keeperBed)) {
	need.Root(t)
	t.Parallel()
	prefix := netip.MustParsePrefix("172.16.0.0/12")
	net, err := netsetup.New(netsetup.Config{Node: nodeID(self), Network: prefix, Mode: ipam.ModeRouted})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := net.Close(); err != nil {
			t.Error(err)
		}
	})
	synctest.Test(t, func(t *testing.T) {
		b := &keeperBed{t: t, self: self, state: ipam.New()}
		b.commit(ipam.InitCluster{ClusterID: strings.Repeat("0", 32), Network: ipam.DefaultNetwork, Prefix: prefix, SubnetBits: 22})
		for i, name := range keeperNodes {
			link := netip.AddrFrom4([4]byte{192, 168, 1, byte(i + 1)})
			b.commit(ipam.RegisterNode{Node: nodeID(name), Name: name, MachineID: name, Address: link.String() + ":9640", Version: ipam.VersionOf("test"), Mode: ipam.ModeRouted})
			b.commit(ipam.ClaimSubnet{Node: nodeID(name), Network: ipam.DefaultNetwork})
		}
		b.run(net)
		test(b)
	})
}

func (b *keeperBed) run(net *netsetup.Network) {
	log := slog.New(slog.DiscardHandler)
	b.keeper = New(nodeID(b.self), filepath.Join(b.t.TempDir(), File), "boot", log)
	b.announcer = feeder.NewAnnouncer(feeder.AnnouncerConfig{
		Node: nodeID(b.self), Reported: b.keeper.TargetsChanged, Logger: log,
		View: func(fn func(*ipam.State)) { b.Read(func(v replica.View) { fn(v.State) }) },
		Endpoints: func() ([]netip.Prefix, []directory.Lease) {
			b.mu.Lock()
			defer b.mu.Unlock()
			return []netip.Prefix{netip.MustParsePrefix("172.16.8.0/22")}, slices.Clone(b.endpoints)
		},
	})
	src := Sources{
		Cluster: b, Own: b.announcer, Net: net, Tunnel: closedTunnel{},
		Peers:     func() []routes.Peer { b.plans.Add(1); return nil },
		Endpoints: b.attached,
		VoidsPin:  func(_ string, pinned ipam.Revision) bool { return pinned.Index <= b.removedAt.Load() },
		Exit:      func() portforward.Exit { return portforward.Exit{} },
		Propose: func(_ context.Context, c ipam.Command, _ ...ipam.Command) error {
			b.proposals.Add(1)
			if b.leaderless.Load() {
				return errors.New("no leader")
			}
			b.commit(c)
			b.keeper.Changed()
			return nil
		},
	}
	var tasks sync.WaitGroup
	b.t.Cleanup(tasks.Wait)
	tasks.Go(func() { _ = b.announcer.Run(b.t.Context()) }) // Both methods always return nil.
	tasks.Go(func() { _ = b.keeper.Run(b.t.Context(), src) })
	time.Sleep(auditInterval + time.Second)
}

type closedTunnel struct{}

func (closedTunnel) Changed()            {}
func (closedTunnel) AdmitsOutside() bool { return false }

func (b *keeperBed) Read(fn func(replica.View)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	fn(replica.View{State: b.state, CaughtUp: true})
}

func (b *keeperBed) attached() (all []directory.Endpoint) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, e := range b.endpoints {
		all = append(all, directory.Endpoint{Address: e.Addr, NamesKnown: true})
	}
	return all
}

// commit changes the replicated state, and does not tell the Keeper.
func (b *keeperBed) commit(command ipam.Command) {
	b.t.Helper()
	data, err := ipam.Envelope{Commands: []ipam.Command{command}}.Encode()
	if err != nil {
		b.t.Fatal(err)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.index++
	if out, err := b.state.Apply(b.index, data); err != nil || out.Results[0].Err != nil {
		b.t.Fatal(err, out.Results)
	}
}

// addPort forwards a port of a listener to the labelled service web, which has last run at home.
func (b *keeperBed) addPort(listener string, port uint16) {
	b.t.Helper()
	listen := ipam.ListenPort{Node: listener, Protocol: ipam.ProtocolTCP, Port: port, Count: 1}
	b.commit(ipam.AddPinnedPortForward{
		Add: ipam.AddPortForward{ListenPort: listen, Network: ipam.DefaultNetwork, Target: "web", TargetPort: 80},
		Pin: ipam.NameOwner{Node: "home", Name: "web-1", Service: "web", ByLabel: true, Namespace: ipam.DefaultNamespace},
	})
}

// settle gives the Keeper time for a few rounds, which is far less than the time between two audits.
func (b *keeperBed) settle() { time.Sleep(10 * minInterval) }

// start attaches the container NAME-1 of a labelled service to this node.
func (b *keeperBed) start(service string) {
	b.mu.Lock()
	b.endpoints = append(b.endpoints, directory.Lease{
		Owner: ipam.Owner{Namespace: ipam.DefaultNamespace, ID: service + "-1"}, Addr: netip.AddrFrom4([4]byte{172, 16, 8, byte(2 + len(b.endpoints))}),
		Network: ipam.DefaultNetwork, Attached: true, Known: true, Service: service,
	})
	b.mu.Unlock()
	b.announcer.Changed()
	b.settle()
}

func (b *keeperBed) wantRoutes(when string, want int) {
	b.t.Helper()
	if all, _ := b.keeper.Routes(); len(all) != want {
		b.t.Fatalf("%s, node %s has %d routes, want %d", when, b.self, len(all), want)
	}
}

func (b *keeperBed) wantNoPlan(during string, action func()) {
	b.t.Helper()
	before := b.plans.Load()
	action()
	if plans := b.plans.Load() - before; plans > 0 {
		b.t.Errorf("during %s, the Keeper has planned %d times", during, plans)
	}
}

func TestClusterWithoutPortsCostsNothing(t *testing.T) {
	onNode(t, "home", func(b *keeperBed) {
		b.wantNoPlan("a container's start", func() { b.start("web") })
		b.wantNoPlan("an idle hour", func() { time.Sleep(time.Hour) })
	})
}

func TestUninvolvedNodeIgnoresOtherContainers(t *testing.T) {
	onNode(t, "attic", func(b *keeperBed) {
		b.addPort("server", 80)
		b.keeper.Changed()
		b.settle()
		b.wantNoPlan("the start of an unrelated container", func() { b.start("db") })

		b.start("web")
		b.wantRoutes("after the start of a replica", 1)

		b.mu.Lock()
		b.endpoints = nil
		b.mu.Unlock()
		b.announcer.Changed()
		b.settle()
		b.wantRoutes("after the replica has stopped", 0)

		b.addPort("attic", 81)
		b.keeper.Changed()
		b.settle()
		b.wantRoutes("with a port of its own", 1)
	})
}

// TestAuditRepairsLostChange also checks that a stream of unrelated changes does not postpone the audit.
func TestAuditRepairsLostChange(t *testing.T) {
	onNode(t, "attic", func(b *keeperBed) {
		b.addPort("server", 80)
		b.keeper.Changed()
		b.settle()
		for lost := 1; lost <= 2; lost++ { // The node is uninvolved only before its first port.
			b.addPort("attic", uint16(80+lost))
			for end := time.Now().Add(auditInterval); time.Now().Before(end); b.settle() {
				b.keeper.TargetsChanged()
			}
			b.wantRoutes("after an audit", lost)
		}
	})
}

// TestVoidPinStaysVoid loses the record of a removed external service, as a damaged file does.
func TestVoidPinStaysVoid(t *testing.T) {
	onNode(t, "home", func(b *keeperBed) {
		pin := ipam.AddPinnedPortForward{
			Add: ipam.AddPortForward{ListenPort: ipam.ListenPort{Node: "server", Protocol: ipam.ProtocolTCP, Port: 80, Count: 1}, Network: ipam.DefaultNetwork, Target: "nas", TargetPort: 80},
			Pin: ipam.NameOwner{Node: "home", Name: "nas", External: true, Namespace: external.Namespace},
		}
		wantVoid := func(when string, want bool) {
			b.t.Helper()
			b.keeper.Changed()
			b.settle()
			if _, d := b.keeper.Routes(); d.Ports[0].PinVoid != want {
				b.t.Errorf("%s, PinVoid is not %t", when, want)
			}
		}
		b.commit(pin)
		wantVoid("before the removal", false)
		b.removedAt.Store(b.index)
		wantVoid("after the removal", true)
		b.removedAt.Store(0)
		wantVoid("without the record", true)
		pin.Masquerade = true
		b.commit(pin)
		wantVoid("with a new pin", false)
	})
}

// TestListenerProposesOnlyChanges lets a replica on the listener take a port over while there is no leader.
func TestListenerProposesOnlyChanges(t *testing.T) {
	onNode(t, "server", func(b *keeperBed) {
		b.addPort("server", 80)
		b.keeper.Changed()
		b.leaderless.Store(true)
		b.start("web")
		if all, _ := b.keeper.Routes(); all[0].Machine.Name != "server" {
			b.t.Fatalf("without a leader, the port does not lead to the replica: %+v", all[0])
		}

		b.leaderless.Store(false)
		time.Sleep(pinRetryInterval + time.Second)
		if _, d := b.keeper.Routes(); d.Stored[0].Pin.Node != "server" {
			b.t.Fatalf("with a leader, the replicated pin is %s", d.Stored[0].Pin)
		}

		before := b.proposals.Load()
		time.Sleep(time.Hour)
		if sent := b.proposals.Load() - before; sent > 0 {
			b.t.Errorf("in an idle hour, the listener has proposed %d commands", sent)
		}
	})
}
