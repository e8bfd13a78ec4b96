package zone

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"
	"pgregory.net/rapid"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/ipam"
)

// The model has three machines. The project shop is split across the first two, and has a namesake on the third.
var (
	modelNodes = []ipam.NodeID{nodeA, nodeB, nodeC}
	modelNames = []string{"db", "web"}
)

// modelContainer has at most one of modelNames for each way in which a container can get a name.
type modelContainer struct {
	id                 string
	addr               netip.Addr
	node               ipam.NodeID
	namespace, project string // The namespace moby is Docker's.
	name, service      string // Without a project, the service is the label stellar.io/service.
	alias              string
	stopped            bool
}

func (c *modelContainer) has(name string) bool {
	return c.name == name || c.service == name || c.alias == name
}

func (c *modelContainer) space() string { return strings.Replace(c.namespace, "moby", "default", 1) }

func (c *modelContainer) isSplit() bool { return c.project == "shop" && c.node != nodeC }

// group is equal for the containers that may share an answer without an alias.
func (c *modelContainer) group() string {
	switch {
	case c.isSplit():
		return "split project"
	case c.project != "":
		return fmt.Sprint("project ", c.project, c.space(), c.node)
	case c.service != "":
		return fmt.Sprint("label ", c.service, c.space())
	}
	return "container " + c.id
}

// nameModel is a cluster with one network. It feeds each machine's zone as the agent does.
type nameModel struct {
	containers []*modelContainer
	zones      map[ipam.NodeID]*Zone
	created    int
	isDead     bool              // the third machine, as the others see it
	removed    []*modelContainer // within RemovalGrace
}

func where(list []*modelContainer, keep func(*modelContainer) bool) []*modelContainer {
	return slices.DeleteFunc(slices.Clone(list), func(c *modelContainer) bool { return !keep(c) })
}

func (m *nameModel) isAliveFor(from, c *modelContainer) bool {
	return !m.isDead || c.node != nodeC || from.node == nodeC
}

// meant returns the running containers that a name means, also those on a dead machine. isNear is true if the client's
// project or machine has the name.
func (m *nameModel) meant(from *modelContainer, name string) (meant []*modelContainer, isNear bool) {
	all := where(m.containers, func(c *modelContainer) bool { return c.has(name) && c.space() == from.space() })
	var nearest []*modelContainer
	for distance, counts := range []func(*modelContainer) bool{
		func(c *modelContainer) bool { return from.project != "" && c.group() == from.group() },
		func(c *modelContainer) bool { return c.node == from.node },
		func(c *modelContainer) bool { return !c.stopped && m.isAliveFor(from, c) },
		func(c *modelContainer) bool { return !c.stopped },
	} {
		if len(nearest) == 0 {
			nearest, isNear = where(all, counts), distance < 2
		}
	}
	groups := map[string]bool{}
	for _, c := range nearest {
		groups[c.group()] = true
	}
	if len(groups) > 1 && slices.ContainsFunc(nearest, func(c *modelContainer) bool { return c.alias != name }) {
		return nil, isNear
	}
	return where(all, func(c *modelContainer) bool { return !c.stopped && groups[c.group()] }), isNear
}

// want returns the answer to a query. It has containers of a dead machine only if the name means no others.
func (m *nameModel) want(from *modelContainer, name string) (addrs []netip.Addr) {
	answer, _ := m.meant(from, name)
	if alive := where(answer, func(c *modelContainer) bool { return m.isAliveFor(from, c) }); len(alive) > 0 {
		answer = alive
	}
	for _, c := range answer {
		addrs = append(addrs, c.addr)
	}
	return addrs
}

func (m *nameModel) ask(from *modelContainer, name string) (addrs []netip.Addr) {
	for _, rr := range m.zones[from.node].Resolve(dns.Question{Name: name, Qtype: dns.TypeA}, from.addr).RRs {
		addrs = append(addrs, netip.MustParseAddr(dns.Field(rr, 1)))
	}
	slices.SortFunc(addrs, netip.Addr.Compare)
	return addrs
}

func (m *nameModel) check(t *rapid.T) {
	z, rebuilt := m.zones[nodeA], NewZone()
	rebuilt.Apply(z.All())
	if got, want := indexOf(z), indexOf(rebuilt); !maps.Equal(got, want) {
		t.Fatalf("the name index is %v, want %v", got, want)
	}
	for _, from := range m.containers {
		for _, name := range modelNames {
			want := m.want(from, name)
			for _, asked := range []string{name + ".", HostName(name, "default")} {
				if got := m.ask(from, asked); !from.stopped && !slices.Equal(got, want) && !m.isKept(from, name, got) {
					t.Fatalf("%+v asks for %s: got %v, want %v", *from, asked, got, want)
				}
			}
		}
	}
}

// isKept reports whether a container that was just removed from the client's machine explains an answer. Such
// a container may keep its name, which then leads to its group or has no address.
func (m *nameModel) isKept(from *modelContainer, name string, answer []netip.Addr) bool {
	groups := map[string]bool{}
	for _, c := range m.removed {
		if c.has(name) && c.space() == from.space() && c.node == from.node {
			groups[c.group()] = true
		}
	}
	isStranger := func(c *modelContainer) bool { return slices.Contains(answer, c.addr) && !groups[c.group()] }
	return len(groups) > 0 && !slices.ContainsFunc(m.containers, isStranger)
}

func (c *modelContainer) host() Host {
	l := ipam.Lease{Addr: c.addr, Node: c.node, Subnet: ipam.SubnetKey{Network: "default"}}
	l.Owner = ipam.Owner{Kind: ipam.OwnerContainer, Namespace: c.namespace, ID: c.id}
	names := Marks{ServiceByLabel: c.project == "" && c.service != ""}.AddTo(ipam.LeaseNames{Primary: c.name, Aliases: c.alias, Project: c.project})
	h, _ := NewHost(l, ipam.Service{Name: c.service, Ready: true}, names)
	return h
}

// publish sends each machine the present state of one container.
func (m *nameModel) publish(changed *modelContainer) {
	for node, z := range m.zones {
		u := Update{Local: &Local{Node: node}, Placed: PlacedServices{"shop": {}}}
		switch exists := slices.Contains(m.containers, changed); {
		case exists && !changed.stopped:
			u.Hosts = []Host{changed.host()}
		case exists && changed.namespace != "moby": // Docker's stopped containers have no lease.
			u.Gone, u.Unattached = []netip.Addr{changed.addr}, []Host{changed.host()}
		default:
			u.Gone = []netip.Addr{changed.addr}
		}
		for _, c := range m.containers {
			if c.isSplit() {
				u.Placed["shop"][c.service] = c.node != node
			}
			if c.node == node && c.namespace == "moby" {
				u.Local.Containers = append(u.Local.Containers, c.local())
			}
		}
		z.Apply(u)
	}
}

func (c *modelContainer) local() LocalContainer {
	h := c.host()
	local := LocalContainer{ID: c.id, Name: h.Name, Project: c.project, Service: c.service, Stopped: c.stopped, Aliases: []string{c.alias}}
	if c.project == "" {
		local.Service, local.ServiceLabel = "", c.service
	}
	local.Networks = []LocalNames{{DockerNetwork: "apps", Network: "default", Names: h.allNames()}}
	return local
}

// run starts a new container with the given settings, unless its machine has a container of that name.
func (m *nameModel) run(c modelContainer) {
	isTaken := func(o *modelContainer) bool {
		return c.name != "" && o.name == c.name && o.node == c.node && o.space() == c.space()
	}
	if c.isSplit() && c.space() != "default" || slices.ContainsFunc(m.containers, isTaken) {
		return
	}
	m.created++
	c.id, c.addr = fmt.Sprint("c", m.created), netip.AddrFrom4([4]byte{172, 16, byte(m.created >> 8), byte(m.created)})
	c.stopped = false
	m.containers = append(m.containers, &c)
	m.publish(&c)
}

func (m *nameModel) remove(c *modelContainer) {
	m.containers = slices.DeleteFunc(m.containers, func(other *modelContainer) bool { return other == c })
	m.removed = append(m.removed, c)
	m.publish(c)
}

// recreate replaces a container. In between, its names must lead no client of its machine to a stranger.
func (m *nameModel) recreate(t *rapid.T, c *modelContainer) {
	type query struct {
		from *modelContainer
		name string
	}
	before := map[query][]netip.Addr{}
	for _, from := range m.containers {
		for _, name := range modelNames {
			meant, isNear := m.meant(from, name)
			if isNear && from != c && !from.stopped && from.node == c.node && slices.Contains(meant, c) {
				before[query{from, name}] = m.groupAddrs(meant)
			}
		}
	}
	m.remove(c)
	for q, allowed := range before {
		got := m.ask(q.from, q.name+".")
		isNew := func(a netip.Addr) bool { return !slices.Contains(allowed, a) }
		if slices.ContainsFunc(got, isNew) && !m.isKept(q.from, q.name, got) {
			t.Fatalf("while %+v is recreated, %+v gets %v for %s", *c, *q.from, got, q.name)
		}
	}
	m.run(*c)
}

// groupAddrs returns the addresses of all containers that are in a group with one of the given ones.
func (m *nameModel) groupAddrs(members []*modelContainer) (all []netip.Addr) {
	for _, c := range m.containers {
		if slices.ContainsFunc(members, func(o *modelContainer) bool { return o.group() == c.group() }) {
			all = append(all, c.addr)
		}
	}
	return all
}

func drawContainer(t *rapid.T) modelContainer {
	pick := func(label string, values ...string) string { return rapid.SampledFrom(values).Draw(t, label) }
	c := modelContainer{
		node:      rapid.SampledFrom(modelNodes).Draw(t, "node"),
		namespace: pick("namespace", "default", "moby", "prod"), project: pick("project", "", "", "shop", "blog"),
	}
	if c.project == "" {
		c.name, c.service, c.alias = pick("name", "", "db", "web"), pick("label", "", "", "db", "web"), pick("alias", "", "", "db", "web")
		return c
	}
	c.service = pick("service", "db", "web", "app", "pg")
	if c.service == "pg" {
		c.alias = "db"
	}
	return c
}

func newNameModel() *nameModel {
	m := &nameModel{zones: map[ipam.NodeID]*Zone{}}
	record := api.Placement{Project: "shop", Joined: true, JoinedWith: []string{string(nodeB)}}
	splits := project.SplitsOf(slices.Values([]ipam.Placement{project.Encode(nodeA, record)}))
	for _, node := range modelNodes {
		m.zones[node] = zoneOfHosts()
		m.zones[node].Apply(Update{Splits: splits, Local: &Local{Node: node}})
	}
	return m
}

// TestNameMeansItsNearestOwner compares each client's answers with a model of the rule, while containers start, stop, are
// recreated and move.
func TestNameMeansItsNearestOwner(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		rapid.SyncTest(t, func(t *rapid.T) {
			m := newNameModel()
			some := func(t *rapid.T) *modelContainer {
				if len(m.containers) == 0 {
					t.Skip("no container exists")
				}
				return m.containers[rapid.IntRange(0, len(m.containers)-1).Draw(t, "container")]
			}
			t.Repeat(map[string]func(*rapid.T){
				"":            m.check,
				"run":         func(t *rapid.T) { m.run(drawContainer(t)) },
				"run another": func(t *rapid.T) { m.run(drawContainer(t)) },
				"recreate":    func(t *rapid.T) { m.recreate(t, some(t)) },
				"stop or start": func(t *rapid.T) {
					c := some(t)
					c.stopped = !c.stopped
					m.publish(c)
				},
				"move": func(t *rapid.T) {
					c := some(t)
					m.remove(c)
					moved := *c
					moved.node = rapid.SampledFrom(modelNodes).Draw(t, "node")
					m.run(moved)
				},
				"wait": func(*rapid.T) {
					time.Sleep(RemovalGrace + time.Second)
					m.removed = nil
				},
				"lose or regain a machine": func(*rapid.T) {
					m.isDead = !m.isDead
					state := map[bool]monitor.State{true: monitor.Dead, false: monitor.Alive}[m.isDead]
					m.zones[nodeA].SetPeers(monitor.Snapshot{nodeC: {State: state}})
					m.zones[nodeB].SetPeers(monitor.Snapshot{nodeC: {State: state}})
				},
			})
		})
	})
}
