package settings

import (
	"cmp"
	"net/netip"
	"regexp"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/ipam"
)

const nasNode ipam.NodeID = "0000000000000000000000000000000b"

// member is a container or an external service in the network proxy.
type member struct {
	node                              ipam.NodeID
	namespace, name, project, service string
	aliases                           string
	marks                             zone.Marks
}

var (
	shopWeb     = member{node: testNode, name: "shop-web-1", project: "shop", service: "web"}
	blogWeb     = member{node: testNode, name: "blog-web-1", project: "blog", service: "web"}
	externalWeb = member{node: nasNode, namespace: external.Namespace, name: "web"}
)

const (
	shopOwner = "service web of project shop on node home"
	blogOwner = "service web of project blog on node home"
	site      = "site.example.com"
)

// newPinCluster extends newTestCluster by the node nas and the running members.
func newPinCluster(t *testing.T, members ...member) *testCluster {
	c := newTestCluster(t)
	c.must(ipam.RegisterNode{Node: nasNode, Name: "nas", MachineID: "b", Address: "192.0.2.2:9640", Version: ipam.VersionOf("1"), Mode: ipam.ModeBridge},
		ipam.ClaimSubnet{Node: nasNode, Network: ipam.DefaultNetwork}, ipam.ClaimSubnet{Node: nasNode, Network: "proxy"})
	for _, m := range members {
		c.run(m)
	}
	return c
}

// run starts a member, and returns the command that has bound its lease.
func (c *testCluster) run(m member) ipam.BindLease {
	subnet, _ := c.state.SubnetIn("proxy", m.node)
	addr := subnet.Prefix.Addr().As4()
	addr[3] = byte(c.state.Index())
	owner := ipam.Owner{Kind: ipam.OwnerContainer, Namespace: cmp.Or(m.namespace, "moby"), ID: m.name, Created: int64(c.state.Index()), Interface: "eth1"}
	if m.namespace == external.Namespace {
		owner.Kind = ipam.OwnerCNI
	}
	fence, at := subnet.Fence(), netip.AddrFrom4(addr)
	bind := ipam.BindLease{Fence: fence, Addr: at, Owner: owner, Hostname: m.name}
	c.must(bind, ipam.MarkLease{Fence: fence, Addr: at, Owner: owner, State: ipam.Attached})
	if m.service != "" {
		c.must(ipam.SetService{Fence: fence, Addr: at, Owner: owner, Service: ipam.Service{Name: m.service, Ready: true}})
	}
	if m.project != "" {
		c.must(ipam.SetLeaseNames{Fence: fence, Addr: at, Owner: owner, Names: m.marks.AddTo(ipam.LeaseNames{Project: m.project, Aliases: m.aliases})})
	}
	return bind
}

func (c *testCluster) stop(l ipam.BindLease) {
	c.must(ipam.MarkLease{Fence: l.Fence, Addr: l.Addr, Owner: l.Owner, State: ipam.Bound})
}

func (c *testCluster) remove(l ipam.BindLease) {
	c.must(ipam.ReleaseLease{Fence: l.Fence, Addr: l.Addr, Owner: l.Owner})
}

func (c *testCluster) mustSet(name, value string) {
	c.t.Helper()
	if err := c.set(name, value); err != nil {
		c.t.Fatal(err)
	}
}

// leader returns the sources of a leader that has removed no service.
func (c *testCluster) leader() PinSources {
	return PinSources{
		Cluster: c, Self: testNode, Leads: func() bool { return true }, Peers: c.monitor,
		VoidsPin: func(string, ipam.Revision) bool { return false },
	}
}

// sync runs a round, and checks that a second round proposes nothing.
func (c *testCluster) sync(src PinSources) {
	c.t.Helper()
	var index uint64
	for range 2 {
		index = c.state.Index()
		if err := src.syncPins(c.t.Context()); err != nil {
			c.t.Fatal(err)
		}
	}
	if c.state.Index() != index {
		c.t.Error("the second round has proposed a command")
	}
}

// record returns the cluster's only record, as `stellar dns set` gets it.
func (c *testCluster) record() api.Setting {
	c.t.Helper()
	all, err := c.backend().Settings(c.t.Context())
	if err != nil || len(recordSettings(c.state)) != 1 {
		c.t.Fatalf("got %+v, %v; want one record", all, err)
	}
	return all[len(all)-1]
}

// want checks the owner and the warning's code of the cluster's only record. Both are empty for none.
func (c *testCluster) want(when, owner, code string) {
	c.t.Helper()
	var gotOwner, gotCode string
	r := c.record()
	if r.Owner.Node != "" {
		gotOwner = r.Owner.String()
	}
	if r.Warning != nil {
		gotCode = r.Warning.Code
	}
	if gotOwner != owner || gotCode != code {
		c.t.Errorf("%s, %s is pinned to %q with the warning %+v; want %q and %q", when, r.Key, gotOwner, r.Warning, owner, code)
	}
}

var setCommand = regexp.MustCompile("`stellar dns set '?([^ ']+)'? ([^ `]+)(?: --pin ([^ `]+))?`")

// typeFix runs the first `stellar dns set` of a text.
func (c *testCluster) typeFix(text string) {
	c.t.Helper()
	args := setCommand.FindStringSubmatch(text)
	if args == nil {
		c.t.Fatalf("no command in %q", text)
	}
	if err := c.setPinned(args[1], args[2], args[3]); err != nil {
		c.t.Fatalf("%s: %v", args[0], err)
	}
}

func TestRecordKeepsItsOwner(t *testing.T) {
	t.Parallel()
	c := newPinCluster(t)
	shop := c.run(shopWeb)
	c.mustSet(site, "web")
	c.want("at first", shopOwner, "")
	blog := c.run(blogWeb)
	c.mustSet(site, "web")
	c.want("after a repeat beside a namesake", shopOwner, "")

	c.remove(shop)
	c.sync(c.leader())
	c.want("while only the namesake runs", shopOwner, cause.RecordTargetGone)
	c.stop(blog)
	c.mustSet(site, "web")
	c.want("after a repeat while nothing runs", shopOwner, "")
	notes := EvaluateRecords(c.state, nil, "").Notes
	if len(notes) != 1 || !strings.Contains(notes[0], shopOwner+", which does not run") {
		t.Fatalf("got the notes %q, want one for the pinned owner", notes)
	}
	c.run(blogWeb)
	c.typeFix(notes[0])
	c.want("after the note's command", blogOwner, "")
}

// The first command of a warning pins the record without changing its kind.
func TestRecordWithNamesakes(t *testing.T) {
	t.Parallel()
	for name, target := range map[string]string{
		site: "web.proxy", "*.example.com": "web", "site": "web", "site.back": "WEB.proxy.stellar.internal.",
		"near": "nearest.web.proxy", "example.com.stellar.internal": "web.proxy", "web": "web.proxy",
	} {
		c := newPinCluster(t, shopWeb, blogWeb)
		c.mustSet(name, target)
		c.sync(c.leader())
		c.want("at first", "", cause.NameShared)
		before := c.record()
		c.typeFix(before.Warning.Mend)
		c.want("after the fix", shopOwner, "")
		if c.record().Override != before.Override {
			t.Errorf("%s: the fix has changed the record's kind", name)
		}
	}
}

func TestRecordWithoutNamesakes(t *testing.T) {
	t.Parallel()
	labelled := zone.Marks{Connected: true, ServiceByLabel: true}
	secondShopWeb, blue, green := shopWeb, shopWeb, blogWeb
	shopFront, blogFront := shopWeb, blogWeb
	shopFront.aliases, blogFront.aliases = "front", "front"
	secondShopWeb.name, blue.marks, green.marks = "shop-web-2", labelled, labelled
	for name, tt := range map[string]struct {
		target, owner string
		members       []member
	}{
		"a scaled service":         {"web.proxy", shopOwner, []member{shopWeb, secondShopWeb}},
		"replicas by their label":  {"web.proxy", "service web on node home", []member{{node: testNode, name: "a", service: "web"}, {node: nasNode, name: "b", service: "web"}}},
		"labelled projects":        {"web.proxy", shopOwner, []member{blue, green}},
		"another namespace":        {"web.proxy", "container web in namespace prod on node nas", []member{{node: nasNode, namespace: "prod", name: "web"}}},
		"one name in two networks": {"traefik", "container traefik on node home", nil},
		"a shared alias":           {"front.proxy", "", []member{shopFront, blogFront}},
		"another network":          {"web.back", "", []member{shopWeb, blogWeb}},
		"a public name":            {"web.com", "", []member{{node: nasNode, name: "web.com"}}},
		"a node":                   {"nas.node", "", []member{{node: nasNode, name: "nas.node"}}},
		"an address":               {"192.0.2.7", "", []member{shopWeb}},
	} {
		c := newPinCluster(t, tt.members...)
		c.mustSet("site", tt.target)
		c.sync(c.leader())
		c.want("with "+name, tt.owner, "")
	}
}

func TestRecordSelector(t *testing.T) {
	t.Parallel()
	c := newPinCluster(t, shopWeb, blogWeb)
	c.stop(c.run(externalWeb))
	for _, tt := range []struct {
		target, selector string
		code             api.Code
	}{
		{"web", "home", api.CodeConflict}, {"web", "home/wiki", api.CodeNotFound}, {"wiki", "home", api.CodeNotFound},
		{"192.0.2.7", "home", api.CodeInvalid}, {"example.org", "home", api.CodeInvalid},
	} {
		if err := c.setPinned("site", tt.target, tt.selector); api.CodeOf(err) != tt.code || len(recordSettings(c.state)) > 0 {
			t.Errorf("%+v: got %v, and the records %v", tt, err, recordSettings(c.state))
		}
	}
	c.typeFix("`stellar dns set site web --pin HOME/blog`")
	c.want("with a project's selector", blogOwner, "")
	c.typeFix("`stellar dns set site web --pin nas`")
	c.want("with a stopped owner's selector", "external service web on node nas", cause.RecordTargetGone)
}

func TestLeaderPinsRecord(t *testing.T) {
	t.Parallel()
	c := newPinCluster(t, shopWeb)
	blog := c.run(blogWeb)
	c.stop(blog)
	c.must(ipam.SetOverride{Name: site, Value: "web.proxy.stellar.internal"})
	c.sync(c.leader())
	c.want("while a stopped namesake exists", "", "")

	c.remove(blog)
	follower := c.leader()
	follower.Leads = func() bool { return false }
	c.sync(follower)
	c.want("after a follower's round", "", "")
	c.sync(c.leader())
	c.want("once the name has one owner", shopOwner, "")
}

// A container that merely has the name of another record must not take over the records that point to that record.
func TestLeaderLeavesRecordToRecord(t *testing.T) {
	t.Parallel()
	c := newPinCluster(t)
	c.mustSet("web", "192.0.2.7")
	c.mustSet(site, "web")
	c.run(shopWeb)
	c.sync(c.leader())
	if pin := c.state.RecordPin(site); pin != (ipam.RecordPin{}) {
		t.Errorf("the record is pinned to %s", pin.Owner)
	}
}

func TestRecordInMixedCluster(t *testing.T) {
	t.Parallel()
	c := newPinCluster(t, shopWeb)
	c.must(ipam.UpdateNode{Node: nasNode, Version: "old (level 9)"})
	c.mustSet(site, "web")
	c.sync(c.leader())
	c.want("while a member is too old", "", "")
	c.must(ipam.UpdateNode{Node: nasNode, Version: ipam.VersionOf("new")})
	c.sync(c.leader())
	c.want("after the upgrade", shopOwner, "")
}

func TestRecordPinFollowsReplica(t *testing.T) {
	t.Parallel()
	onNAS := shopWeb
	onNAS.node = nasNode
	const movedOwner = "service web of project shop on node nas"
	for _, isJoined := range []bool{true, false} {
		c := newPinCluster(t)
		for _, node := range []ipam.NodeID{testNode, nasNode} {
			c.must(ipam.SetPlacement{Placement: ipam.Placement{Node: node, Project: "shop", Services: "web", Joined: isJoined}})
		}
		original := c.run(shopWeb)
		c.mustSet(site, "web")
		c.run(onNAS)
		c.sync(c.leader())
		c.want("while both run", shopOwner, "")
		if !isJoined {
			c.remove(original)
			c.sync(c.leader())
			c.want("beside an unrelated project of that name", shopOwner, cause.RecordTargetGone)
			continue
		}
		c.peers = monitor.Snapshot{testNode: {State: monitor.Dead}}
		c.sync(c.leader())
		c.must(ipam.RemoveNode{Node: testNode, Force: true})
		c.want("after the removal of the dead machine", movedOwner, "")
	}
}

func TestServiceRemovalVoidsRecordPin(t *testing.T) {
	t.Parallel()
	const owner = "external service web on node nas"
	c := newPinCluster(t)
	service := c.run(externalWeb)
	c.mustSet(site, "web")
	c.remove(service)
	removed := ipam.Revision{Generation: 1, Index: c.state.Index()}
	c.run(externalWeb)

	worker := PinSources{Cluster: c, Self: nasNode, Leads: func() bool { return false }, Peers: c.monitor}
	worker.VoidsPin = func(name string, pinned ipam.Revision) bool { return name == "web" && pinned.Compare(removed) <= 0 }
	c.sync(worker)
	c.sync(c.leader())
	c.want("with a new service of that name", "", cause.RecordTargetGone)
	c.typeFix(c.record().Warning.Mend)
	c.sync(worker)
	c.want("after the fix", owner, "")

	removed.Index = c.state.Index() // A script replaces the service and repeats the command before the node's next round.
	c.mustSet(site, "web")
	c.sync(worker)
	c.want("after a repeat that overtakes the round", owner, "")
}

// The leases of a dead machine stay attached, but must not keep a record from the target's replacement.
func TestRecordLeavesDeadMachine(t *testing.T) {
	t.Parallel()
	c := newPinCluster(t, member{node: nasNode, name: "web"})
	c.mustSet(site, "web")
	c.peers = monitor.Snapshot{nasNode: {State: monitor.Dead}}
	c.run(shopWeb)
	c.sync(c.leader())
	c.want("beside a namesake", "container web on node nas", cause.RecordTargetGone)
	c.mustSet(site, "web")
	c.want("after a repeat", shopOwner, "")
}

// `stellar trace` and `stellar ping` must follow a pinned override as DNS does.
func TestDiagnosisFollowsPin(t *testing.T) {
	t.Parallel()
	c := newPinCluster(t)
	shop := c.run(shopWeb)
	c.mustSet(site, "web")
	want := func(when, destination string) {
		t.Helper()
		if got := zone.OverrideTarget(c.state, site); got != destination {
			t.Errorf("%s, the record leads to %s, want %s", when, got, destination)
		}
	}
	want("without a namesake", "web.proxy.stellar.internal")
	c.run(blogWeb)
	want("beside a namesake", shop.Addr.String())
	c.stop(shop)
	want("while only the namesake runs", site)
}
