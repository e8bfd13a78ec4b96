package settings

import (
	"net/netip"
	"regexp"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/network/external"
	"stellar.io/stellar/ipam"
)

const nasNode ipam.NodeID = "0000000000000000000000000000000b"

// member is a container or an external service in the network proxy.
type member struct {
	node                   ipam.NodeID
	name, project, service string
	isExternal             bool
	marks                  zone.Marks
}

// newNamesakeCluster extends newTestCluster by the node nas and the members.
func newNamesakeCluster(t *testing.T, members ...member) *testCluster {
	c := newTestCluster(t)
	c.must(ipam.RegisterNode{Node: nasNode, Name: "nas", MachineID: "b", Address: "192.0.2.2:9640", Version: ipam.VersionOf("1"), Mode: ipam.ModeBridge},
		ipam.ClaimSubnet{Node: nasNode, Network: ipam.DefaultNetwork}, ipam.ClaimSubnet{Node: nasNode, Network: "proxy"})
	for i, m := range members {
		subnet, _ := c.state.SubnetIn("proxy", m.node)
		addr := subnet.Prefix.Addr().As4()
		addr[3] = byte(10 + i)
		owner := ipam.Owner{Kind: ipam.OwnerContainer, Namespace: "moby", ID: m.name, Created: 1, Interface: "eth1"}
		if m.isExternal {
			owner.Kind, owner.Namespace = ipam.OwnerCNI, external.Namespace
		}
		fence, at := subnet.Fence(), netip.AddrFrom4(addr)
		c.must(ipam.BindLease{Fence: fence, Addr: at, Owner: owner, Hostname: m.name}, ipam.MarkLease{Fence: fence, Addr: at, Owner: owner, State: ipam.Attached})
		if m.service != "" {
			c.must(ipam.SetService{Fence: fence, Addr: at, Owner: owner, Service: ipam.Service{Name: m.service, Ready: true}})
		}
		if m.project != "" {
			c.must(ipam.SetLeaseNames{Fence: fence, Addr: at, Owner: owner, Names: m.marks.AddTo(ipam.LeaseNames{Project: m.project})})
		}
	}
	return c
}

// warningAfterSet sets a record, and returns the warning that `stellar dns set` gets for it.
func (c *testCluster) warningAfterSet(name, target string) *api.CheckFinding {
	c.t.Helper()
	if err := c.set(name, target); err != nil {
		c.t.Fatal(err)
	}
	b := Backend{Ready: func() (Cluster, error) { return c, nil }, ID: testNode, LocalNames: func() *zone.Local { return nil }}
	all, err := b.Settings(c.t.Context())
	if err != nil {
		c.t.Fatal(err)
	}
	return all[len(all)-1].Warning // The only record comes last.
}

var twoProjects = []member{{node: testNode, name: "shop-web-1", project: "shop", service: "web"}, {node: testNode, name: "blog-web-1", project: "blog", service: "web"}}

// The first command of a warning replaces the record by one of the same kind that gets no warning.
func TestRecordWithNamesakes(t *testing.T) {
	t.Parallel()
	command := regexp.MustCompile("`stellar dns set (\\S+) (\\S+)`")
	for _, tt := range []struct{ name, target, wantFix string }{
		{"photos.example.com", "web.proxy", "photos.example.com shop-web-1.proxy"},
		{"*.example.com", "web", "'*.example.com' shop-web-1.proxy"},
		{"site", "web", "site shop-web-1.proxy"},
		{"site.back", "WEB.proxy.stellar.internal.", "site.back shop-web-1.proxy"},
		{"site", "nearest.web.proxy", "site nearest.shop-web-1.proxy"},
		{"example.com.stellar.internal", "web.proxy", "example.com.stellar.internal shop-web-1.proxy"},
	} {
		c := newNamesakeCluster(t, twoProjects...)
		got := c.warningAfterSet(tt.name, tt.target)
		if got == nil || !strings.HasPrefix(got.Mend, "for shop-web-1 on node home, type `stellar dns set "+tt.wantFix+"`; or for blog-web-1") {
			t.Errorf("%+v: got %+v", tt, got)
			continue
		}
		before := recordSettings(c.state)[0]
		args := command.FindStringSubmatch(got.Mend)
		got = c.warningAfterSet(strings.Trim(args[1], "'"), args[2])
		if after := recordSettings(c.state); got != nil || len(after) != 1 || after[0].Override != before.Override {
			t.Errorf("%+v: after the fix, the records are %+v, and the warning is %+v", tt, after, got)
		}
	}
}

func TestRecordWithoutNamesakes(t *testing.T) {
	t.Parallel()
	replicas := []member{{node: testNode, name: "shop-web-1", project: "shop", service: "web"}, {node: testNode, name: "shop-web-2", project: "shop", service: "web"}}
	for name, tt := range map[string]struct {
		target  string
		members []member
	}{
		"a scaled service":         {"web.proxy", replicas},
		"replicas by their label":  {"web.proxy", []member{{node: testNode, name: "a", service: "web"}, {node: nasNode, name: "b", service: "web"}}},
		"another network":          {"web.back", twoProjects},
		"a public name":            {"web.com", twoProjects},
		"an address":               {"192.0.2.7", twoProjects},
		"one name in two networks": {"traefik", nil},
	} {
		if got := newNamesakeCluster(t, tt.members...).warningAfterSet("photos.example.com", tt.target); got != nil {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

// The label stellar.io/service makes two projects' services replicas only if both have it.
func TestRecordToLabelledProjects(t *testing.T) {
	t.Parallel()
	for _, bothLabelled := range []bool{true, false} {
		c := newNamesakeCluster(t,
			member{node: testNode, name: "blue-web-1", project: "blue", service: "web", marks: zone.Marks{Connected: true, ServiceByLabel: true}},
			member{node: nasNode, name: "green-web-1", project: "green", service: "web", marks: zone.Marks{Connected: true, ServiceByLabel: bothLabelled}},
		)
		if warning := c.warningAfterSet("photos.example.com", "web.proxy"); (warning == nil) != bothLabelled {
			t.Errorf("both have the label: %t; the warning is %+v", bothLabelled, warning)
		}
	}
}

func TestNamesakesWithoutUniqueName(t *testing.T) {
	t.Parallel()
	c := newNamesakeCluster(t, member{node: testNode, name: "panel"}, member{node: nasNode, name: "panel", isExternal: true})
	if err := c.set("panel.example.com", "panel.proxy"); err != nil {
		t.Fatal(err)
	}
	const want = "for panel on node home, recreate it with the label stellar.io/aliases=panel-home, and " +
		"type `stellar dns set panel.example.com panel-home.proxy` on node server; or " +
		"for panel on node nas, repeat its `stellar service add` there with the name panel-nas, and " +
		"type `stellar dns set panel.example.com panel-nas.proxy` on node server"
	if got := RecordWarnings(c.state, testNode, nil, "server"); len(got) != 1 || got[0].Mend != want || got[0].Severity != cause.Warning {
		t.Errorf("got %+v, want the fix %q", got, want)
	}
}
