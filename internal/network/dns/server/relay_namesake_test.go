package server

import (
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/network/dns/control"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/project"
	"stellar.io/stellar/ipam"
)

// byDocker stands for the answer of a query that is passed to Docker's server, which knows only this machine.
const byDocker = "Docker"

// testContainer describes a container on one of two Docker hosts. The Docker networks apps and back are connected to
// Stellar networks of the same names, and any other network is not in the cluster.
type testContainer struct {
	name, project, service, label string
	aliases                       []string
	networks                      []string // nil means apps
	links                         map[string]string
	remote, stopped               bool
}

// twoHosts is the DNS server of the host nodeA, with a running container named "client".
type twoHosts struct {
	*Server
	client *control.Relay
	local  zone.Local
	nameAt map[string]string // "here/NAME" or "there/NAME", by address
}

func newTwoHosts(cfg Config, splits project.Splits, containers ...testContainer) *twoHosts {
	b := &twoHosts{Server: New(cfg), local: zone.Local{Node: nodeA}, nameAt: map[string]string{}}
	u := zone.Update{
		Settings: &zone.Settings{Listen: addr("10.1.0.1"), Laptops: []netip.Addr{addr("10.64.0.250")}}, Current: new(true), Splits: splits,
		Networks: []zone.Network{{Name: "apps", Prefix: netip.MustParsePrefix("10.64.0.0/16")}, {Name: "back", Prefix: netip.MustParsePrefix("10.65.0.0/16")}},
		IPv6:     &zone.IPv6{Prefix: netip.MustParsePrefix("fd00:1:2::/96"), On: true},
	}
	for i, c := range containers {
		if c.networks == nil {
			c.networks = []string{"apps"}
		}
		hosts := b.add(byte(2+i), c)
		if !c.stopped {
			u.Hosts = append(u.Hosts, hosts...)
		}
	}
	for _, c := range b.local.Containers {
		for _, n := range c.Networks {
			if slices.ContainsFunc(b.local.Containers[0].Networks, func(own zone.LocalNames) bool { return own.DockerNetwork == n.DockerNetwork }) {
				b.client.DockerNames = append(b.client.DockerNames, n.Names...)
			}
		}
	}
	slices.Sort(b.client.DockerNames)
	u.Local = new(b.local)
	b.Apply(u)
	return b
}

// add registers a local container's names and relay, and returns the container's hosts. The client must come first.
func (b *twoHosts) add(number byte, c testContainer) (hosts []zone.Host) {
	node, where := nodeA, "here/"
	if c.remote {
		node, where = nodeB, "there/"
	}
	relay := &control.Relay{Owner: "moby/" + string(node) + c.name}
	local := zone.LocalContainer{ID: string(node) + c.name, Name: c.name, Project: c.project, Service: c.service, ServiceLabel: c.label, Stopped: c.stopped, Links: c.links}
	names := slices.DeleteFunc(append([]string{c.name, c.service, c.label}, c.aliases...), func(name string) bool { return name == "" })
	var connected []string
	for _, network := range c.networks {
		in := zone.LocalNames{DockerNetwork: network, Names: names}
		if i := slices.Index([]string{"apps", "back"}, network); i >= 0 {
			in.Network, connected = network, append(connected, network)
			in.DockerNames = append([]string{c.name, c.service}, c.aliases...)
			lease := netip.AddrFrom4([4]byte{10, 64 + byte(i), 0, number})
			link := control.DockerLink{Network: network, DockerNetwork: network, Lease: lease, Addr: netip.AddrFrom4([4]byte{172, 18 + byte(i), 0, number}), Connected: true}
			relay.Links = append(relay.Links, link)
			service := ipam.Service{Name: c.service, Ready: true}
			if c.label != "" {
				service.Name = c.label
			}
			l := ipam.Lease{Addr: lease, Node: node, Owner: ipam.Owner{Namespace: "moby", ID: local.ID}, Subnet: ipam.SubnetKey{Network: network}}
			published := ipam.LeaseNames{Primary: c.name, Aliases: strings.Join(c.aliases, ","), Project: c.project, AAAA: true}
			h, _ := zone.NewHost(l, service, zone.Marks{ServiceByLabel: c.label != ""}.AddTo(published))
			hosts = append(hosts, h)
			b.nameAt[lease.String()], b.nameAt[link.Addr.String()] = where+c.name, where+c.name
			if !c.remote && !c.stopped {
				b.relays.byLease[lease] = relay
			}
		}
		local.Networks = append(local.Networks, in)
	}
	if c.project != "" {
		local.Networks = append(local.Networks, zone.LocalNames{Names: names})
	}
	if b.client == nil {
		b.client, relay.Client = relay, hosts[0].Addr
		hosts[0].Networks = connected
	}
	if !c.remote {
		b.local.Containers = append(b.local.Containers, local)
	}
	return hosts
}

// resolve returns the containers to which a query of the client leads.
func (b *twoHosts) resolve(name string, kind uint16) string {
	q := dns.Question{Name: name, Qtype: kind, Qclass: dns.ClassINET}
	a, ours := b.answerInDocker(q, b.client)
	if !ours {
		return byDocker
	}
	return b.containersIn(a)
}

func (b *twoHosts) containersIn(a zone.Answer) string {
	var found []string
	for _, rr := range slices.Concat(a.RRs, a.Extra) {
		if at := zone.RecordAddr(rr); at.IsValid() {
			found = append(found, b.nameAt[netip.AddrFrom4([4]byte(at.AsSlice()[at.BitLen()/8-4:])).String()])
		}
	}
	slices.Sort(found)
	return strings.Join(slices.Compact(found), " ")
}

func (c testContainer) there() testContainer { c.remote = true; return c }
func (c testContainer) down() testContainer  { c.stopped = true; return c }

func (c testContainer) in(networks ...string) testContainer { c.networks = networks; return c }

func composed(project, service string) testContainer {
	return testContainer{name: project + "-" + service + "-1", project: project, service: service}
}

// TestOnlyReplicasShareAName asks for "db" in all its forms. want is the answer for the forms that Docker knows too, and
// wantFull is the answer for the forms in Stellar's domain.
func TestOnlyReplicasShareAName(t *testing.T) {
	t.Parallel()
	plain, inShop := testContainer{name: "client"}, testContainer{name: "client", project: "shop", service: "client"}
	db, shopDB, blogDB := testContainer{name: "db"}, composed("shop", "db"), composed("blog", "db")
	aliased := func(c testContainer) testContainer { c.aliases = []string{"db"}; return c }
	labelled := func(c testContainer) testContainer { c.label = "db"; return c }
	split := project.Splits{"shop": {nodeA, nodeB}}
	for name, tt := range map[string]struct {
		containers     []testContainer
		splits         project.Splits
		want, wantFull string
	}{
		"a container name":            {[]testContainer{plain, db, db.there()}, nil, byDocker, "here/db"},
		"stopped":                     {[]testContainer{plain, db.down(), db.there()}, nil, byDocker, ""},
		"an alias":                    {[]testContainer{plain, aliased(testContainer{name: "a"}), db.there()}, nil, byDocker, "here/a"},
		"an alias of two containers":  {[]testContainer{plain, aliased(testContainer{name: "a"}), aliased(testContainer{name: "b"}), db.there()}, nil, byDocker, "here/a here/b"},
		"services of two projects":    {[]testContainer{plain, shopDB, blogDB.there()}, nil, byDocker, "here/shop-db-1"},
		"projects of one name":        {[]testContainer{plain, shopDB, shopDB.there()}, nil, byDocker, "here/shop-db-1"},
		"the client's project name":   {[]testContainer{inShop, shopDB, shopDB.there()}, nil, byDocker, "here/shop-db-1"},
		"stopped in that project":     {[]testContainer{inShop, shopDB.down(), shopDB.there()}, nil, byDocker, ""},
		"only there in that project":  {[]testContainer{inShop, db, shopDB.there()}, nil, byDocker, "here/db"},
		"own project before a local":  {[]testContainer{inShop, shopDB, blogDB, shopDB.there()}, nil, "here/shop-db-1", "here/shop-db-1"},
		"no local container":          {[]testContainer{plain, db.there(), blogDB.there()}, nil, byDocker, ""},
		"local in another network":    {[]testContainer{plain, db.in("private"), db.there()}, nil, "there/db", "there/db"},
		"a split project":             {[]testContainer{plain, shopDB, shopDB.there(), blogDB.there()}, split, "here/shop-db-1 there/shop-db-1", "here/shop-db-1 there/shop-db-1"},
		"moved":                       {[]testContainer{plain, shopDB.down(), shopDB.there(), db.there()}, split, "there/shop-db-1", "there/shop-db-1"},
		"moved, asked by its project": {[]testContainer{inShop, shopDB.down(), shopDB.there(), blogDB}, split, "there/shop-db-1", "there/shop-db-1"},
		"own service before a local":  {[]testContainer{inShop, db, shopDB.there()}, split, "there/shop-db-1", "there/shop-db-1"},
		"an alias in a split project": {
			[]testContainer{plain, aliased(composed("shop", "a")), aliased(composed("shop", "b")).there()}, split, "here/shop-a-1 there/shop-b-1", "here/shop-a-1 there/shop-b-1",
		},
		"one label": {
			[]testContainer{plain, labelled(testContainer{name: "a"}), labelled(testContainer{name: "b"}).there(), db.there()}, nil, "here/a there/b", "here/a there/b",
		},
		"one label in projects of one name": {
			[]testContainer{inShop, labelled(shopDB).down(), labelled(shopDB).there()}, nil, "there/shop-db-1", "there/shop-db-1",
		},
		"a label only there": {[]testContainer{plain, shopDB, labelled(testContainer{name: "b"}).there()}, nil, byDocker, "here/shop-db-1"},
	} {
		b := newTwoHosts(Config{}, tt.splits, tt.containers...)
		for _, kind := range []uint16{dns.TypeA, dns.TypeAAAA} {
			for query, want := range map[string]string{
				"db.": tt.want, "DB.apps.": tt.want, "db.apps." + zone.Domain: tt.wantFull, "db." + zone.Domain: tt.wantFull,
			} {
				if got := b.resolve(query, kind); got != want {
					t.Errorf("%s: %s %s leads to %q, want %q", name, dns.TypeToString[kind], query, got, want)
				}
			}
		}
		if got := b.resolve("_80._tcp.db.apps."+zone.Domain, dns.TypeSRV); got != tt.wantFull {
			t.Errorf("%s: SRV leads to %q, want %q", name, got, tt.wantFull)
		}
		// This lookup follows if Docker does not resolve the name.
		if a, _ := b.answerBySearch(dns.Question{Name: "db.apps.", Qtype: dns.TypeA}, b.client); b.containersIn(a) != tt.wantFull {
			t.Errorf("%s: the search leads to %q, want %q", name, b.containersIn(a), tt.wantFull)
		}
	}
}

// TestNamesakeInAnotherNetwork gives the client a "db" in one of its networks, while another machine has one in apps.
// Only a query that names the network apps may lead to that machine, unless both "db" are in projects of one name.
func TestNamesakeInAnotherNetwork(t *testing.T) {
	t.Parallel()
	db, client := testContainer{name: "db"}, testContainer{name: "client"}
	linked := testContainer{name: "client", links: map[string]string{"db": "pg"}}
	for name, tt := range map[string]struct {
		client, local testContainer
		wantFull      string
	}{
		"outside the cluster":          {client.in("apps", "private"), db.in("private"), ""},
		"stopped outside the cluster":  {client.in("apps", "private"), db.in("private").down(), ""},
		"in the second network":        {client.in("apps", "back"), db.in("back"), "here/db"},
		"stopped in the second":        {client.in("apps", "back"), db.in("back").down(), ""},
		"a link to a local container":  {linked, testContainer{name: "pg"}, ""},
		"a service of its own project": {testContainer{name: "client", project: "shop"}.in("apps", "private"), composed("shop", "db").in("private").down(), ""},
	} {
		remote := db.there()
		remote.project = tt.client.project
		b, wantInApps := newTwoHosts(Config{}, nil, tt.client, tt.local, remote), "there/db"
		if tt.client.project != "" {
			wantInApps = byDocker
		}
		for query, want := range map[string]string{"db.": byDocker, "db." + zone.Domain: tt.wantFull, "db.apps.": wantInApps} {
			if got := b.resolve(query, dns.TypeA); got != want {
				t.Errorf("%s: %s leads to %q, want %q", name, query, got, want)
			}
		}
	}
}

// TestNameInsideAndOutsideTheCluster gives the client a "db" in apps, and another in a network outside the cluster. Only
// Docker knows which of the two networks it prefers.
func TestNameInsideAndOutsideTheCluster(t *testing.T) {
	t.Parallel()
	client := testContainer{name: "client", project: "blog"}.in("apps", "private")
	db, app, replica := composed("blog", "db"), composed("blog", "app"), testContainer{name: "replica", label: "db"}
	app.aliases = []string{"db"}
	for name, tt := range map[string]struct {
		containers []testContainer
		want       string
	}{
		"both in its project":        {[]testContainer{client, db.in("private"), app, composed("shop", "db")}, byDocker},
		"beside replicas":            {[]testContainer{testContainer{name: "client"}.in("apps", "private"), db.in("private"), replica, replica.there()}, byDocker},
		"one container in both":      {[]testContainer{client, db.in("apps", "private"), composed("shop", "db")}, "here/blog-db-1"},
		"and another in the cluster": {[]testContainer{client, db.in("apps", "private"), app, composed("shop", "db")}, byDocker},
		"its own service elsewhere":  {[]testContainer{client, composed("shop", "db").in("private"), db.there()}, "there/blog-db-1"},
	} {
		if got := newTwoHosts(Config{}, project.Splits{"blog": {nodeA, nodeB}}, tt.containers...).resolve("db.", dns.TypeA); got != tt.want {
			t.Errorf("%s: db leads to %q, want %q", name, got, tt.want)
		}
	}
}

// TestLaptopHasNoMachine asks from a laptop that connects through the machine of one of two namesakes.
func TestLaptopHasNoMachine(t *testing.T) {
	t.Parallel()
	db := testContainer{name: "db"}
	b := newTwoHosts(Config{}, nil, testContainer{name: "client"}, db, db.there())
	q := dns.Question{Name: "db.apps." + zone.Domain, Qtype: dns.TypeA}
	for client, want := range map[string]string{"10.64.0.250": "", "10.1.0.1": "here/db"} {
		if got := b.containersIn(b.zone.Resolve(q, addr(client))); got != want {
			t.Errorf("%s gets %q, want %q", client, got, want)
		}
	}
}

// TestRecreatedNamesake removes the local "db". Its name leads to the other machine only after zone.RemovalGrace.
func TestRecreatedNamesake(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		db := testContainer{name: "db"}
		b := newTwoHosts(Config{}, nil, testContainer{name: "client"}, db.down(), db.there(), testContainer{name: "moving"}.down())
		removed := &zone.Local{Node: nodeA, Containers: b.local.Containers[:1]}
		b.client.DockerNames = nil
		b.Apply(zone.Update{Local: removed})
		b.Apply(zone.Update{Hosts: b.add(9, testContainer{name: "moving"}.there().in("apps"))})
		if got := b.resolve("moving.", dns.TypeA); got != "there/moving" {
			t.Errorf("a container that was removed here and then started elsewhere: %q", got)
		}
		time.Sleep(zone.RemovalGrace - time.Second)
		b.Apply(zone.Update{Local: removed})
		if got := b.resolve("db.", dns.TypeA); got != byDocker {
			t.Errorf("while db is recreated, it leads to %q", got)
		}
		time.Sleep(2 * time.Second)
		if got := b.resolve("db.", dns.TypeA); got != "there/db" {
			t.Errorf("long after its removal, db leads to %q", got)
		}
	})
}

// TestNamesakesAreRecreatedTogether updates both machines' containers at once, as two updaters with one schedule do. The
// other machine's container is removed first and returns first.
func TestNamesakesAreRecreatedTogether(t *testing.T) {
	t.Parallel()
	db := testContainer{name: "db"}
	b := newTwoHosts(Config{}, nil, testContainer{name: "client"}, db.down())
	removed := &zone.Local{Node: nodeA, Containers: b.local.Containers[:1]}
	b.client.DockerNames = nil
	remote := b.add(9, db.there().in("apps"))
	b.Apply(zone.Update{Hosts: remote})
	b.Apply(zone.Update{Hosts: []zone.Host{{Addr: remote[0].Addr}}})
	b.Apply(zone.Update{Local: removed})
	b.Apply(zone.Update{Local: removed})
	b.Apply(zone.Update{Hosts: remote})
	if got := b.resolve("db.", dns.TypeA); got != byDocker {
		t.Errorf("while db is recreated, it leads to %q", got)
	}
}

// TestReservationsAreSaved restarts the server without an agent, and then connects an agent that does not know its
// containers yet.
func TestReservationsAreSaved(t *testing.T) {
	t.Parallel()
	cfg, db, web := Config{StateFile: filepath.Join(t.TempDir(), "zone.json")}, testContainer{name: "db"}, composed("shop", "web")
	b := newTwoHosts(cfg, project.Splits{"shop": {nodeB}}, testContainer{name: "client"}, web.down(), web.there(), db.there())
	b.add(9, db.down().in("apps"))
	b.Apply(zone.Update{Local: new(b.local)})
	if err := b.Save(); err != nil {
		t.Fatal(err)
	}
	check := func(when string) {
		t.Helper()
		for query, want := range map[string]string{"db.": byDocker, "web.": "there/shop-web-1"} {
			if got := b.resolve(query, dns.TypeA); got != want {
				t.Errorf("%s, %s leads to %q, want %q", when, query, got, want)
			}
		}
	}
	b.Server = New(cfg)
	check("after a restart")
	whole, next := b.zone.All(), zone.NewZone()
	whole.Local = nil
	next.Apply(whole)
	b.zone.Replace(next)
	check("while the agent starts")
}

// manage turns the connected networks into managed ones.
func (b *twoHosts) manage() {
	b.local.Containers = slices.Clone(b.local.Containers)
	for i, c := range b.local.Containers {
		b.local.Containers[i].Networks = nil
		for _, n := range c.Networks {
			n.DockerNames = nil
			b.local.Containers[i].Networks = append(b.local.Containers[i].Networks, n)
		}
	}
	for i := range b.client.Links {
		b.client.Links[i].Connected = false
	}
	b.Apply(zone.Update{Local: new(b.local)})
}

// TestProjectsOfOneNameInManagedNetwork asks for "db" from the project shop, which the other machine has too.
func TestProjectsOfOneNameInManagedNetwork(t *testing.T) {
	t.Parallel()
	const own, other = "here/shop-db-1", "there/shop-db-1"
	client, db, blogDB := testContainer{name: "client", project: "shop", service: "client"}, composed("shop", "db"), composed("blog", "db")
	labelled := db
	labelled.label = "db"
	joinedWith := func(node ipam.NodeID) []ipam.Placement {
		record := api.Placement{Project: "shop", Joined: true, JoinedWith: []string{string(node)}, Services: []string{"db"}}
		return []ipam.Placement{project.Encode(nodeB, record)}
	}
	for name, tt := range map[string]struct {
		containers     []testContainer
		records        []ipam.Placement
		want, wantFull string
	}{
		"both run":                    {[]testContainer{client, db, db.there()}, nil, byDocker, own},
		"its own is stopped":          {[]testContainer{client, db.down(), db.there()}, nil, byDocker, ""},
		"stopped beside a third":      {[]testContainer{client, db.down(), blogDB, db.there()}, nil, "", ""},
		"its own is in no cluster":    {[]testContainer{client.in("apps", "private"), db.in("private"), db.there()}, nil, byDocker, ""},
		"its own is in a second":      {[]testContainer{client.in("apps", "back"), db.in("back"), db.there()}, nil, byDocker, own},
		"it has none":                 {[]testContainer{client, db.there()}, nil, other, other},
		"it has none, and two others": {[]testContainer{client, db.there(), blogDB.there()}, nil, byDocker, ""},
		"a client of no project":      {[]testContainer{{name: "client"}, db, db.there()}, nil, byDocker, own},
		"replicas by label":           {[]testContainer{client, labelled, labelled.there()}, nil, own + " " + other, own + " " + other},
		"joined":                      {[]testContainer{client, db, db.there()}, joinedWith(nodeA), own + " " + other, own + " " + other},
		"joined by an older release":  {[]testContainer{client, db.down(), db.there()}, []ipam.Placement{{Node: nodeB, Project: "shop", Joined: true}}, other, other},
		"joined with a third":         {[]testContainer{client, db, db.there()}, joinedWith("third"), byDocker, own},
	} {
		b := newTwoHosts(Config{}, project.SplitsOf(slices.Values(tt.records)), tt.containers...)
		b.Apply(zone.Update{Placed: project.SplitServices(slices.Values(tt.records), nodeA)})
		b.manage()
		for query, want := range map[string]string{"db.": tt.want, "db." + zone.Domain: tt.wantFull} {
			if got := b.resolve(query, dns.TypeA); got != want {
				t.Errorf("%s: %s leads to %q, want %q", name, query, got, want)
			}
		}
	}
}

// TestRecreatedServiceInManagedNetwork removes the local "db" of a project that the other machine has too.
func TestRecreatedServiceInManagedNetwork(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		db := composed("shop", "db")
		b := newTwoHosts(Config{}, nil, testContainer{name: "client", project: "shop"}, db.down(), db.there())
		b.manage()
		time.Sleep(2 * zone.RemovalGrace)
		b.client.DockerNames = nil
		b.Apply(zone.Update{Local: &zone.Local{Node: nodeA, Containers: b.local.Containers[:1]}})
		for _, want := range []string{byDocker, "there/shop-db-1"} {
			for _, query := range []string{"db.", "shop-db-1."} {
				if got := b.resolve(query, dns.TypeA); got != want {
					t.Errorf("%s leads to %q, want %q", query, got, want)
				}
			}
			time.Sleep(zone.RemovalGrace + time.Second)
		}
	})
}
