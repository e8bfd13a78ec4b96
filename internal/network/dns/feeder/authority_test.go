package feeder

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/network/dns/server"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/testx/dnstest"
	"stellar.io/stellar/internal/testx/wait"
	"stellar.io/stellar/ipam"
)

var (
	subnetA = ipam.SubnetKey{Network: ipam.DefaultNetwork, Prefix: netip.MustParsePrefix("172.16.0.0/22")}
	subnetB = ipam.SubnetKey{Network: ipam.DefaultNetwork, Prefix: netip.MustParsePrefix("172.16.4.0/22")}
)

func ownerOf(id string) ipam.Owner {
	return ipam.Owner{Kind: ipam.OwnerContainer, Namespace: "default", ID: id, Created: 1, Interface: "eth0"}
}

func endpointAt(id, at string) directory.Lease {
	return directory.Lease{Owner: ownerOf(id), Addr: addr(at), Network: ipam.DefaultNetwork, Attached: true, Known: true}
}

// reportOf returns a report of node B with hosts given as NAME=ADDRESS.
func reportOf(hosts ...string) Report {
	r := Report{Subnets: []netip.Prefix{subnetB.Prefix}, Hosts: map[netip.Addr]zone.Host{}}
	for _, h := range hosts {
		name, at, _ := strings.Cut(h, "=")
		r.Hosts[addr(at)] = zone.Host{Addr: addr(at), Network: ipam.DefaultNetwork, Node: nodeB, Name: name, Owner: "default/" + name}
	}
	return r
}

// agentBed is the agent of node A in a cluster with node B, without goroutines: the test calls
// sync where the agent would wake.
type agentBed struct {
	*store
	server    *server.Server
	socket    string
	announcer *Announcer
	endpoints []directory.Lease
	peer      *Report // nil: B is unreachable
	led       bool
	caughtUp  bool

	feed     *server.Feed
	seq      uint64         // of the last update
	settings *zone.Settings // the last that were sent
	wholes   int            // how often the whole zone was sent
}

func newAgentBed(t *testing.T) *agentBed {
	b := &agentBed{store: &store{t: t, state: ipam.New()}, socket: filepath.Join(t.TempDir(), "s"), led: true, caughtUp: true}
	var stop func()
	b.server, stop = serveControl(t, b.socket)
	t.Cleanup(stop)
	b.restart()
	b.form()
	return b
}

func (b *agentBed) form() {
	b.apply(ipam.InitCluster{ClusterID: string(nodeB), Network: ipam.DefaultNetwork, Prefix: netip.MustParsePrefix("172.16.0.0/12"), SubnetBits: 22},
		ipam.RegisterNode{Node: nodeA, Name: "alpha", MachineID: "a", Address: "192.0.2.1:9640", Version: ipam.VersionOf("1"), Mode: ipam.ModeBridge},
		ipam.RegisterNode{Node: nodeB, Name: "beta", MachineID: "b", Address: "192.0.2.2:9640", Version: ipam.VersionOf("1"), Mode: ipam.ModeBridge},
		ipam.ClaimSubnet{Node: nodeA, Network: ipam.DefaultNetwork}, ipam.ClaimSubnet{Node: nodeB, Network: ipam.DefaultNetwork})
}

// restart replaces the agent. The server keeps its zone.
func (b *agentBed) restart() {
	log := slog.New(slog.DiscardHandler)
	b.announcer = NewAnnouncer(AnnouncerConfig{
		Node: nodeA, View: b.View, Logger: log,
		Endpoints: func() ([]netip.Prefix, []directory.Lease) {
			return []netip.Prefix{subnetA.Prefix}, slices.Clone(b.endpoints)
		},
		Propose: func(_ context.Context, first ipam.Command, more ...ipam.Command) error {
			b.apply(append([]ipam.Command{first}, more...)...)
			return nil
		},
	})
	b.feeder = NewFeeder(FeederConfig{
		Socket: b.socket, Node: nodeA, Own: b.announcer, Logger: log, Settings: zone.Settings{Listen: addr("172.16.0.1")},
		Current: func() bool { return b.led },
		Read: func(fn func(replica.View)) {
			b.View(func(s *ipam.State) { fn(replica.View{State: s, CaughtUp: b.caughtUp}) })
		},
		Fetch: func(context.Context, ipam.NodeID, netip.AddrPort, bool) ([]byte, error) {
			if b.peer == nil {
				return nil, errors.New("unreachable")
			}
			return b.peer.Encode()
		},
	})
	b.t.Cleanup(b.feeder.client.Close)
	b.connect()
}

// connect starts a new feed.
func (b *agentBed) connect() {
	b.feed, b.seq, b.feeder.unsent.all = b.server.OpenFeed(), 0, true
}

// send passes the next update of the feed to the server.
func (b *agentBed) send(u zone.Update) error {
	if u.Whole {
		b.wholes++
	}
	if u.Settings != nil {
		b.settings = u.Settings
	}
	b.seq++
	u.Seq = b.seq
	line, err := json.Marshal(u)
	if err != nil {
		b.t.Fatal(err)
	}
	return b.server.Receive(b.feed, line)
}

// sync observes the endpoints, proposes if there is a leader, and tells the server.
func (b *agentBed) sync() {
	b.t.Helper()
	for range 2 { // a restore takes a round of its own
		if err := b.feeder.load(b.t.Context()); err != nil {
			b.t.Fatal(err)
		}
		b.announcer.refresh(false)
		if b.led {
			names, services := b.announcer.dueCommands()
			if err := errors.Join(b.announcer.propose(b.t.Context(), names), b.announcer.propose(b.t.Context(), services)); err != nil {
				b.t.Fatal(err)
			}
		}
		for _, u := range b.feeder.news() {
			if err := b.send(u); err != nil {
				b.t.Fatal(err)
			}
		}
	}
}

// poll is one round of fetches. It returns how many peers were asked.
func (b *agentBed) poll() int {
	b.t.Helper()
	due := b.feeder.duePeers(!b.led)
	for id, at := range due {
		b.feeder.fetch(b.t.Context(), id, at, !b.led)
	}
	b.sync()
	return len(due)
}

func fenceAt(at string) ipam.Fence {
	f := ipam.Fence{Node: nodeA, Subnet: subnetA, Epoch: ipam.Epoch{Generation: 1, Counter: 1}}
	if subnetB.Prefix.Contains(addr(at)) {
		f.Node, f.Subnet = nodeB, subnetB
	}
	return f
}

// mark replicates a lease.
func (b *agentBed) mark(id, at string, state ipam.LeaseState) {
	b.t.Helper()
	b.apply(ipam.BindLease{Fence: fenceAt(at), Addr: addr(at), Owner: ownerOf(id)},
		ipam.MarkLease{Fence: fenceAt(at), Addr: addr(at), Owner: ownerOf(id), State: state})
}

// want checks answers given as NAME=ADDRESS; nothing after = means no address.
func (b *agentBed) want(when string, answers ...string) {
	b.t.Helper()
	for _, answer := range answers {
		name, want, _ := strings.Cut(answer, "=")
		a := b.server.Zone().Resolve(dns.Question{Name: zone.HostName(name, ipam.DefaultNetwork), Qtype: dns.TypeA}, subnetA.Prefix.Addr())
		if got := dnstest.Values(a.RRs); got != want {
			b.t.Errorf("%s: %s is %q (%s), want %q", when, name, got, dns.RcodeToString[a.Code], want)
		}
	}
}

func (b *agentBed) service(at string) (svc ipam.Service) {
	b.View(func(s *ipam.State) { l, _ := s.Lease(addr(at)); svc = s.Service(l) })
	return svc
}

func TestOwnNamesWithoutLeader(t *testing.T) {
	t.Parallel()
	b := newAgentBed(t)
	b.endpoints = []directory.Lease{endpointAt("db", "172.16.0.2")}
	b.mark("db", "172.16.0.2", ipam.Attached)
	b.sync()
	b.want("with a leader", "db=172.16.0.2")

	b.led = false
	web := endpointAt("web-1", "172.16.0.4")
	web.Service, web.Names = "web", ipam.LeaseNames{Aliases: "www", Secondary: "first"}
	b.endpoints = []directory.Lease{endpointAt("db", "172.16.0.3"), web}
	b.sync()
	all := []string{"db=172.16.0.3", "web-1=172.16.0.4", "web=172.16.0.4", "www=172.16.0.4", "first=172.16.0.4"}
	b.want("without a leader", all...)

	b.restart()
	b.caughtUp, b.endpoints[1] = false, endpointAt("web-1", "172.16.0.4")
	b.endpoints[1].Known = false
	b.sync()
	b.want("after a restart without containerd", all...)

	b.endpoints[0].Attached = false
	b.sync()
	b.want("after a stop", "db=")
}

func TestPeerNamesWithoutLeader(t *testing.T) {
	t.Parallel()
	b := newAgentBed(t)
	b.mark("db", "172.16.4.2", ipam.Attached)
	b.sync()
	if b.poll() != 0 {
		t.Error("a peer was asked although there is a leader")
	}
	b.led = false
	b.poll()
	b.want("the peer is unreachable", "db=172.16.4.2")
	unfetched := b.feeder.Unfetched()
	b.peer = new(reportOf("db=172.16.4.3", "new=172.16.4.4"))
	b.poll()
	if now := b.feeder.Unfetched(); !slices.Equal(unfetched, []string{"beta"}) || len(now) > 0 {
		t.Errorf("Unfetched: %v while the peer is unreachable, then %v", unfetched, now)
	}
	fetched := []string{"db=172.16.4.3", "new=172.16.4.4"}
	b.want("fetched", fetched...)

	b.peer, b.caughtUp = nil, false
	b.restart()
	b.sync()
	b.poll()
	b.want("after a restart, the peer is unreachable", fetched...)

	b.led, b.caughtUp, b.peer = true, true, new(reportOf(fetched...))
	b.poll()
	b.want("the leader is back, the peer has not replicated", fetched...)
	b.mark("db", "172.16.4.2", ipam.Bound)
	b.mark("new", "172.16.4.4", ipam.Attached)
	b.peer = new(reportOf("new=172.16.4.4"))
	b.poll()
	b.want("replicated", "db=", "new=172.16.4.4")
	if b.poll() != 0 {
		t.Error("the peer is still asked although the state agrees with it")
	}

	if _, err := b.feeder.ServeReport(nodeB, true); err != nil {
		t.Fatal(err)
	}
	b.feeder.fetches[nodeB].leaderless = time.Now().Add(time.Hour) // however slow the test is
	b.peer = new(reportOf("new=172.16.4.4", "cut=172.16.4.5"))
	b.poll()
	b.want("only the peer has no leader", "cut=172.16.4.5")
}

// TestUnreachablePeer: what it reported last stays, unless the state has changed there since.
func TestUnreachablePeer(t *testing.T) {
	t.Parallel()
	b := newAgentBed(t)
	b.led, b.peer = false, new(reportOf("one=172.16.4.2", "two=172.16.4.3"))
	b.sync()
	b.poll()
	b.led, b.peer = true, nil
	b.mark("other", "172.16.4.3", ipam.Attached)
	b.poll()
	b.feeder.fetches[nodeB].failing = time.Now().Add(-overrideTimeout)
	b.poll()
	b.want("unreachable", "one=172.16.4.2", "two=", "other=172.16.4.3")
	b.apply(ipam.RemoveNode{Node: nodeB, Force: true})
	b.sync()
	b.want("removed", "one=", "other=")
}

func TestPeerSpeaksForOwnSubnets(t *testing.T) {
	t.Parallel()
	b := newAgentBed(t)
	b.endpoints = []directory.Lease{endpointAt("db", "172.16.0.2")}
	r := reportOf("ok=172.16.4.2", "mine=172.16.0.2", "outside=192.0.2.9", "free=172.16.8.2", "not valid=172.16.4.3", "long=172.16.4.4", "moved=172.16.4.5")
	r.Subnets = append(r.Subnets, subnetA.Prefix, netip.MustParsePrefix("0.0.0.0/0"))
	long, moved := r.Hosts[addr("172.16.4.4")], r.Hosts[addr("172.16.4.5")]
	long.Aliases = slices.Repeat([]string{"alias"}, 1000)
	moved.Addr, moved.Network, moved.Node = addr("192.0.2.9"), "prod", nodeA
	r.Hosts[addr("172.16.4.4")], r.Hosts[addr("172.16.4.5")] = long, moved
	b.led, b.peer = false, &r
	b.sync()
	b.poll()
	b.want("fetched", "db=172.16.0.2", "ok=172.16.4.2", "moved=172.16.4.5")
	if len(b.server.Zone().All().Hosts) != 3 {
		t.Errorf("hosts: %v", b.server.Zone().All().Hosts)
	}
}

// TestSavedZoneOutlivesOlderState: after a reboot the state is empty or old until a leader answers.
func TestSavedZoneOutlivesOlderState(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"empty state", "older state", "zone of an earlier release"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			b := newAgentBed(t)
			b.endpoints = []directory.Lease{endpointAt("stopped", "172.16.0.2")}
			b.mark("db", "172.16.4.2", ipam.Attached)
			b.sync()
			newest := b.state
			if kind == "zone of an earlier release" {
				content, earlier := b.server.Zone().All(), zone.NewZone()
				content.Origin = zone.Origin{}
				earlier.Apply(content)
				b.server.Zone().Replace(earlier)
			}

			b.state, b.led, b.caughtUp = ipam.New(), false, false
			b.endpoints = []directory.Lease{endpointAt("new", "172.16.0.3")}
			b.restart()
			if kind != "empty state" {
				b.form()
			}
			b.sync()
			b.want("rebooted", "db=172.16.4.2", "new=172.16.0.3", "stopped=")
			if len(b.server.Zone().All().Machines) != 2 || len(b.server.Zone().All().Networks) != 1 {
				t.Errorf("machines %v, networks %v", b.server.Zone().All().Machines, b.server.Zone().All().Networks)
			}
			if clients := b.settings.Clients; !slices.Contains(clients, subnetA.Prefix) {
				t.Errorf("clients: %v", clients)
			}
			b.peer = new(reportOf("db=172.16.4.3"))
			b.poll()
			b.poll()
			b.want("fetched", "db=172.16.4.3")

			b.state, b.led, b.caughtUp = newest, true, true
			b.mark("later", "172.16.4.9", ipam.Attached)
			b.sync()
			b.want("caught up", "db=172.16.4.3", "later=172.16.4.9", "new=172.16.0.3")
		})
	}
}

// TestNamesThroughRestore: the restored state lacks leases until their nodes reclaim them.
func TestNamesThroughRestore(t *testing.T) {
	t.Parallel()
	b := newAgentBed(t)
	b.mark("old", "172.16.4.2", ipam.Attached)
	backup := b.state
	b.state = ipam.New()
	b.form()
	b.mark("db", "172.16.4.3", ipam.Attached)
	b.endpoints = []directory.Lease{endpointAt("own", "172.16.0.2")}
	b.feeder.Applied(nil)
	b.sync()
	restored, err := backup.ForRestore(b.state, 7)
	if err != nil {
		t.Fatal(err)
	}
	b.state = restored
	b.feeder.Applied(nil)
	b.sync()
	b.want("restored", "db=172.16.4.3", "own=172.16.0.2", "old=")
}

func TestServiceSurvivesAgentRestart(t *testing.T) {
	t.Parallel()
	const at = "172.16.0.2"
	b := newAgentBed(t)
	web := endpointAt("web-1", at)
	web.Service, web.Port = "web", 8080
	probed := func(ready bool) {
		b.announcer.setReady(t.Context(), target{web.Owner, netip.AddrPortFrom(web.Addr, web.Port)}, failureUnless(ready))
	}
	check := func(when string, ready bool) {
		t.Helper()
		b.sync()
		b.want(when, map[bool]string{true: "web=" + at, false: "web="}[ready])
		if got, want := b.service(at), (ipam.Service{Name: "web", Port: 8080, Ready: ready}); got != want {
			t.Errorf("%s: the state has %+v, want %+v", when, got, want)
		}
	}
	b.endpoints = []directory.Lease{web}
	b.mark("web-1", at, ipam.Attached)
	check("new", false)
	probed(true)
	check("ready", true)

	unknown := endpointAt("web-1", at)
	unknown.Known = false
	b.restart()
	b.endpoints = []directory.Lease{unknown}
	check("containerd is away", true)
	probed(false)
	check("the program has ended meanwhile", false)
	probed(true)
	check("the program is back", true)

	b.restart()
	b.endpoints = []directory.Lease{web}
	check("not probed yet", true)
	b.endpoints[0].Attached = false
	check("stopped", false)

	b.endpoints = []directory.Lease{endpointAt("web-1", at)}
	b.sync()
	b.want("the labels are removed", "web=")
	if b.service(at) != (ipam.Service{}) {
		t.Errorf("the state still has %+v", b.service(at))
	}
}

// TestReadinessWithoutLeader: a proposal that blocks delays no probe.
func TestReadinessWithoutLeader(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	at := netip.MustParseAddrPort(l.Addr().String())
	b := newAgentBed(t)
	b.mark("other", "172.16.0.2", ipam.Attached)
	other, web := endpointAt("other", "172.16.0.2"), endpointAt("web", at.Addr().String())
	other.Service, web.Port = "other", at.Port()
	b.endpoints = []directory.Lease{other, web}
	var blocked atomic.Bool
	b.announcer.cfg.Propose = func(ctx context.Context, _ ipam.Command, _ ...ipam.Command) error {
		blocked.Store(true)
		<-ctx.Done()
		return ctx.Err()
	}
	ctx, cancel := context.WithCancel(t.Context())
	var tasks sync.WaitGroup
	defer tasks.Wait()
	defer cancel()
	tasks.Go(func() { _ = b.announcer.Run(ctx) })
	becomes := func(ready bool) {
		wait.Until(t, fmt.Sprint("ready is ", ready), func() error {
			if h := b.announcer.Report().Hosts[at.Addr()]; h.Name == "" || h.Unready == ready || !blocked.Load() {
				return fmt.Errorf("%+v", h)
			}
			return nil
		})
	}
	becomes(true)
	_ = l.Close()
	becomes(false)
}

// TestAnnouncerRepairsState: with no change of an endpoint, a failed proposal is repeated, and a
// wrong service in the state is corrected.
func TestAnnouncerRepairsState(t *testing.T) {
	t.Parallel()
	const at = "172.16.0.2"
	b := newAgentBed(t)
	b.mark("web-1", at, ipam.Attached)
	b.endpoints = []directory.Lease{endpointAt("web-1", at)}
	b.endpoints[0].Service = "web"
	propose, failures := b.announcer.cfg.Propose, 2
	b.announcer.cfg.Propose = func(ctx context.Context, first ipam.Command, more ...ipam.Command) error {
		failures--
		if failures >= 0 {
			return errors.New("no leader")
		}
		return propose(ctx, first, more...)
	}
	synctest.Test(t, func(t *testing.T) {
		a := NewAnnouncer(b.announcer.cfg)
		go func() { _ = a.Run(t.Context()) }() // always nil
		check := func(when string) {
			time.Sleep(5 * offerRetry)
			if got := b.service(at).Name; got != "web" {
				t.Errorf("%s: the state has the service %q", when, got)
			}
		}
		check("after two failures")
		b.apply(ipam.SetService{Fence: fenceAt(at), Addr: addr(at), Owner: ownerOf("web-1")})
		a.Applied([]ipam.Delta{ipam.ServicePut{Addr: addr(at)}})
		check("after another value")
	})
}
