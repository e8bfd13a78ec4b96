package feeder

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/miekg/dns"

	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/network/dns/server"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/testx/dnstest"
	"stellar.io/stellar/ipam"
)

// TestIncrementalEqualsRebuild: after each of many random changes, the server has the zone that a
// new agent would send whole, and its file has that zone too.
func TestIncrementalEqualsRebuild(t *testing.T) {
	t.Parallel()
	const seeds, steps = 8, 300
	for seed := range uint64(seeds) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			c := &churn{agentBed: newAgentBed(t), Rand: rand.New(rand.NewPCG(seed, 0))}
			c.sync()
			for step := range steps {
				for range 1 + c.IntN(3) {
					c.change()
				}
				c.sync()
				c.compare(step)
				if c.IntN(4) > 0 {
					continue
				}
				if err := c.server.Save(); err != nil {
					t.Fatal(err)
				}
				if got, want := server.New(server.Config{StateFile: stateFileOf(c.socket)}).Zone().All(), c.server.Zone().All(); !reflect.DeepEqual(got, want) {
					t.Fatalf("step %d: the saved zone (-want +got):\n%s", step, cmp.Diff(want, got, zoneOptions))
				}
			}
			if c.wholes > steps/5 {
				t.Errorf("hardly incremental: the whole zone was sent %d times", c.wholes)
			}
		})
	}
}

var zoneOptions = cmpopts.EquateComparable(netip.Addr{}, netip.Prefix{}, netip.AddrPort{})

// churn changes a cluster at random. Few names and addresses make the changes collide.
type churn struct {
	*agentBed
	*rand.Rand
	dead  monitor.Snapshot
	nodes int // that have joined later
}

func pick[T any](c *churn, from ...T) T { return from[c.IntN(len(from))] }

func (c *churn) flip() bool { return c.IntN(2) == 0 }

func (c *churn) label() string { return pick(c, "db", "web", "a.web", "x.a.web", "cache", "prod") }

func (c *churn) network() string { return pick(c, ipam.DefaultNetwork, "prod", "test") }

func (c *churn) names() ipam.LeaseNames {
	return ipam.LeaseNames{
		Primary: pick(c, "", c.label()), Secondary: pick(c, "", c.label()), Aliases: pick(c, "", c.label(), "sql,"+c.label()),
		Project: pick(c, "", "shop", "blog"), CNINetwork: pick(c, "", "stellar"), AAAA: c.flip(),
	}
}

// try applies commands that the state may refuse, and passes on the deltas as the store does.
func (c *churn) try(commands ...ipam.Command) {
	data, err := ipam.Envelope{Commands: commands}.Encode()
	if err != nil {
		c.t.Fatal(err)
	}
	out, err := c.state.Apply(c.state.Index()+1, data)
	if err != nil {
		c.t.Fatal(err)
	}
	if len(out.Deltas) > 0 {
		c.feeder.Applied(out.Deltas)
	}
}

func (c *churn) change() {
	switch n := c.IntN(100); {
	case n < 40:
		c.changeLease()
	case n < 60:
		c.changeEndpoint()
	case n < 68:
		key, value := pick(c, "*.example.com", "db.example.com", "db.prod"), pick(c, "192.0.2.7", "db")
		c.try(pick[ipam.Command](c, ipam.SetOverride{Name: key, Value: value}, ipam.Set{Key: ipam.SettingName + key, Value: value}, ipam.Set{Key: ipam.SettingName + key}))
	case n < 70:
		pin := ipam.NameOwner{Node: "alpha", Name: c.label(), Namespace: ipam.DefaultNamespace}
		c.try(ipam.PinRecord{Name: pick(c, "*.example.com", "db.example.com", "db.prod"), Target: "db", To: pin, Chosen: true})
	case n < 80:
		value := pick(c, "", "", "192.0.2.7", "192.0.2.8 2001:db8::8 192.0.2.8", c.label(), "not an address")
		key := c.label() + pick(c, "", ".default", ".prod")
		c.try(ipam.Set{Key: ipam.SettingName + key, Value: value})
	case n < 81: // another spelling, which the API does not write
		c.try(ipam.Set{Key: ipam.SettingName + "DB", Value: pick(c, "", "", "192.0.2.9")})
	case n < 87:
		c.changeNetworks()
	case n < 92:
		c.changeNodes()
	case n < 97:
		c.led = c.IntN(3) > 0
		c.peer = pick(c, nil, new(reportOf()), new(reportOf(c.label()+"=172.16.4.2", c.label()+"=172.16.4.9")))
		c.poll()
	case n < 99:
		c.disturbFeed()
	default:
		c.sync()
		c.restart()
	}
}

func (c *churn) changeLease() {
	sub := pick(c, slices.Collect(c.state.Subnets())...)
	if sub.State == ipam.SubnetFree {
		return
	}
	fence, at := sub.Fence(), sub.Prefix.Addr().Next().Next()
	for range c.IntN(4) {
		at = at.Next()
	}
	owner := ownerOf("c-" + zone.AddrLabel(at))
	l, leased := c.state.Lease(at)
	switch n := c.IntN(8); {
	case leased && l.State == ipam.Cooling:
		c.try(ipam.FreeLease{Fence: fence, Addr: at, Owner: owner})
	case !leased || n < 2:
		c.try(ipam.BindLease{Fence: fence, Addr: at, Owner: owner, Hostname: pick(c, "", c.label())},
			ipam.MarkLease{Fence: fence, Addr: at, Owner: owner, State: ipam.Attached})
	case n == 2:
		c.try(ipam.MarkLease{Fence: fence, Addr: at, Owner: owner, State: ipam.Bound})
	case n == 3:
		c.try(ipam.ReleaseLease{Fence: fence, Addr: at, Owner: owner})
	case sub.Node == nodeA: // the announcer sets its names
	case n < 6:
		c.try(ipam.SetLeaseNames{Fence: fence, Addr: at, Owner: owner, Names: c.names()})
	default:
		service := ipam.Service{Name: c.label(), Port: pick[uint16](c, 0, 80), Ready: c.flip()}
		c.try(ipam.SetService{Fence: fence, Addr: at, Owner: owner, Service: pick(c, service, service, ipam.Service{})})
	}
}

var endpointAddrs = []string{"172.16.0.2", "172.16.0.3", "172.16.0.4", "172.16.0.9", "172.31.0.2"}

// changeEndpoint changes a container of this node. One of them may be in two networks.
func (c *churn) changeEndpoint() {
	at := pick(c, endpointAddrs...)
	i := slices.IndexFunc(c.endpoints, func(e directory.Lease) bool { return e.Addr == addr(at) })
	if i < 0 {
		e := endpointAt("c-"+zone.AddrLabel(addr(at)), at)
		if at == "172.31.0.2" {
			e.Owner.ID, e.Owner.Interface, e.Network, e.Position = "c-172-16-0-2", "eth1", "prod", 1
		}
		c.endpoints = append(c.endpoints, e)
		return
	}
	switch e := &c.endpoints[i]; c.IntN(9) {
	case 0:
		c.endpoints = slices.Delete(c.endpoints, i, i+1)
	case 1:
		e.Attached = !e.Attached
	case 2, 3:
		e.Names, e.Links = c.names(), pick(c, "", "db:database,")
	case 4, 5:
		e.Service, e.Port = pick(c, "", c.label()), pick[uint16](c, 0, 80, 81)
	case 6, 7:
		c.announcer.setReady(c.t.Context(), target{e.Owner, netip.AddrPortFrom(e.Addr, e.Port)}, failureUnless(c.flip()))
	default:
		c.announcer.SetSearch(e.Addr, pick(c, nil, []string{"office.test"}))
	}
}

func (c *churn) changeNetworks() {
	network, prefix := "prod", "172.31.0.0/20"
	if c.flip() {
		network, prefix = "test", "172.30.0.0/20"
	}
	grant := ipam.Grant{From: c.network(), To: c.network()}
	create := ipam.CreateNetwork{Name: network, Prefix: netip.MustParsePrefix(prefix), SubnetBits: 26}
	c.try(pick[ipam.Command](c, create, create, ipam.RemoveNetwork{Name: network, Force: true},
		ipam.AllowNetwork{Grant: grant}, ipam.AllowNetwork{Grant: grant}, ipam.DenyNetwork{Grant: grant},
		ipam.SetIPv6{On: new(c.flip()), Prefix: prefix6}))
}

func (c *churn) changeNodes() {
	last := ipam.NodeID(fmt.Sprintf("%032x", 0x100+c.nodes))
	switch id := pick(c, nodeB, last); c.IntN(5) {
	case 0:
		c.nodes++
		id = ipam.NodeID(fmt.Sprintf("%032x", 0x100+c.nodes))
		c.try(ipam.RemoveNode{Node: last, Force: true})
		c.sync()
		c.try(ipam.RegisterNode{Node: id, Name: "gamma", MachineID: string(id), Address: "192.0.2.3:9640", Version: ipam.VersionOf("1"), Mode: ipam.ModeBridge},
			ipam.ClaimSubnet{Node: id, Network: ipam.DefaultNetwork})
	case 1:
		c.try(ipam.DrainNode{Node: id, Drain: c.flip()})
	case 2:
		c.try(ipam.SetFacts{Facts: ipam.Facts{Node: id, LAN: pick(c, "", string(nodeC)), Link: addr("10.0.0.2"), Hidden: c.flip()}})
	case 3:
		c.try(ipam.SetPlacement{Placement: ipam.Placement{Node: pick(c, id, nodeA), Project: "shop", Joined: true, Services: c.label()}})
	default:
		c.dead = pick(c, nil, monitor.Snapshot{id: {State: monitor.Dead, RelayDown: c.flip()}})
		c.server.Zone().SetPeers(c.dead)
	}
}

// disturbFeed loses or repeats an update. The server has to reject the next line that it gets.
func (c *churn) disturbFeed() {
	c.sync()
	before := c.server.Zone().All()
	c.try(ipam.Set{Key: ipam.SettingName + "db", Value: fmt.Sprint("10.0.", c.IntN(256), ".", c.IntN(256))})
	updates := c.feeder.news()
	if len(updates) == 0 {
		return
	}
	received := c.seq
	c.seq = pick(c, c.seq+1, c.seq-1)
	if c.seq == 0 || c.flip() { // or another feed overtakes this one
		c.server.OpenFeed()
		c.seq = received
	}
	if err := c.send(updates[0]); err == nil || !reflect.DeepEqual(before, c.server.Zone().All()) {
		c.t.Fatalf("update %d was applied: %v", c.seq, err)
	}
	c.connect()
}

// rebuild returns the zone that an agent without any history makes of the same facts.
func (c *churn) rebuild() *zone.Zone {
	own := NewAnnouncer(c.announcer.cfg)
	own.saved, own.ready, own.search = c.announcer.saved, c.announcer.ready, c.announcer.search
	own.refresh(true)
	cfg := c.feeder.cfg
	cfg.Own = own
	f := NewFeeder(cfg)
	f.overlay.overrides, f.unsent.all = maps.Clone(c.feeder.overlay.overrides), true
	z := zone.NewZone()
	for _, u := range f.news() {
		z.Apply(u)
	}
	z.SetPeers(c.dead)
	return z
}

func (c *churn) compare(step int) {
	want, got := c.rebuild(), c.server.Zone()
	want.InheritDeparted(got)
	content := func(z *zone.Zone) []any {
		all, known := z.All(), map[string]bool{}
		all.Origin.Position = replica.Position{} // an entry that changes no name is not sent
		for _, at := range endpointAddrs {
			known[at] = z.KnowsClient(addr(at))
		}
		return []any{all, known, z.Current(), z.Entries()}
	}
	if a, b := content(want), content(got); !reflect.DeepEqual(a, b) {
		c.t.Fatalf("step %d: the zone (-want +got):\n%s", step, cmp.Diff(a, b, zoneOptions))
	}
	for range 10 {
		at := pick(c, "172.16.0.2", "172.16.0.3", "172.16.4.2", "172.31.0.2", "172.30.0.3")
		ptr, _ := dns.ReverseAddr(pick(c, at, "fd12::ac10:402")) // both are valid
		q := pick(c, dns.Question{Name: ptr, Qtype: dns.TypePTR},
			dns.Question{Name: pick(c, c.label()+".", zone.HostName(c.label(), c.network())), Qtype: pick(c, dns.TypeA, dns.TypeAAAA)},
			dns.Question{Name: "_http._tcp." + zone.HostName(c.label(), c.network()), Qtype: dns.TypeSRV})
		if a, b := want.Resolve(q, addr(at)), got.Resolve(q, addr(at)); a.Code != b.Code || a.Ours != b.Ours || dnstest.Values(a.RRs) != dnstest.Values(b.RRs) {
			c.t.Fatalf("step %d: %s asks %v: %+v, want %+v", step, at, q, b, a)
		}
	}
}
