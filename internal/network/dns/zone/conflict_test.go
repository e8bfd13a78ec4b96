package zone

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/ipam"
)

// inventoryOf returns the view of nodeA. The hosts default to containers of ctr in the network default on that node.
// Those with the field Unready are stopped.
func inventoryOf(hosts ...Host) Inventory {
	in := Inventory{
		machines: []Machine{{ID: nodeA, Name: "a"}, {ID: nodeB, Name: "b"}, {ID: nodeC, Name: "c"}}, server: "a", local: Local{Node: nodeA},
		networks: []Network{{Name: "default", Prefix: netip.MustParsePrefix("172.16.0.0/16")}, {Name: "staging"}},
	}
	for i, h := range hosts {
		h.Addr = netip.AddrFrom4([4]byte{172, 16, 0, byte(2 + i)})
		h.Owner, h.Network, h.Node = cmp.Or(h.Owner, "default/"+h.Name), cmp.Or(h.Network, "default"), cmp.Or(h.Node, nodeA)
		if h.Unready {
			in.unattached = append(in.unattached, h)
		} else {
			in.hosts = append(in.hosts, h)
		}
	}
	return in
}

func TestConflicts(t *testing.T) {
	t.Parallel()
	db, app := []string{"db"}, Host{Name: "app"}
	on := func(node ipam.NodeID) Host { return Host{Name: "db", Node: node} }
	connected := func(node ipam.NodeID) Host { return Host{Name: "db", Node: node, Marks: Marks{Connected: true}} }
	service := func(namespace, project string) Host {
		return Host{Name: project + "-db-1", Owner: namespace + "/" + project, Services: db, Project: project}
	}
	const ambiguous = "the name db in network default has no address, because unrelated owners have it: "
	for name, tt := range map[string]struct {
		hosts   []Host
		records []Record
		want    string // the beginning of the only conflict
	}{
		"one on each machine":  {hosts: []Host{app, on(nodeA), on(nodeB), on(nodeC)}},
		"two without a client": {hosts: []Host{on(nodeB), on(nodeC)}},
		"two with a client": {hosts: []Host{app, on(nodeB), on(nodeC)}, want: "warning: " + ambiguous + "container db on node b, container db on node c; " +
			"to reach container db on node b as db, type `stellar dns set db db.default --pin b/db` on node a"},
		"two with a record":  {hosts: []Host{app, on(nodeB), on(nodeC)}, records: []Record{{Name: "db", Target: "db.default."}}},
		"connected networks": {hosts: []Host{app, connected(nodeB), connected(nodeC)}, want: "note: " + ambiguous},
		"one host name twice": {
			hosts: []Host{{Name: "db", Owner: "default/x"}, {Name: "db", Owner: "default/y"}},
			want:  "warning: " + ambiguous + "container db on node a with the ID x, container db on node a with the ID y",
		},
		"two networks":         {hosts: []Host{{Name: "db"}, {Name: "db", Owner: "default/x", Network: "staging"}}},
		"a name and an alias":  {hosts: []Host{{Name: "x", Secondary: db}, {Name: "y", Aliases: db}}, want: "warning: " + ambiguous},
		"a name and a service": {hosts: []Host{{Name: "db"}, service("default", "shop")}, want: "warning: " + ambiguous},
		"replicas":             {hosts: []Host{{Name: "db", Services: db}, {Name: "y", Services: db}}},
		"an alias":             {hosts: []Host{{Name: "x", Aliases: db}, {Name: "y", Aliases: db}}},
		"two projects":         {hosts: []Host{service("default", "shop"), service("default", "blog")}},
		"two projects and a proxy": {
			hosts: []Host{app, service("default", "shop"), service("default", "blog")},
			want:  "note: " + ambiguous + "service db of project blog on node a, service db of project shop on node a",
		},
		"Docker's own answer": {hosts: []Host{{Name: "app", Owner: "moby/app"}, service("moby", "shop"), service("moby", "blog")}},
		"stopped": {
			hosts: []Host{app, {Name: "db", Unready: true}, on(nodeB)},
			want:  "note: the name db in network default has no address, because it means container db on node a, which does not run",
		},
		"one in each namespace": {hosts: []Host{{Name: "db", Owner: "prod/db"}, {Name: "db", Owner: "staging/db"}}},
		"another namespace": {
			hosts: []Host{{Name: "app", Owner: "prod/app"}, {Name: "db", Owner: "prod/db"}, {Name: "app", Owner: "staging/app"}},
			want: "note: for the containers of namespace staging, the name db in network default exists only in another namespace: " +
				"container db in namespace prod on node a; to reach container db in namespace prod on node a as db, type `stellar dns set db db.default",
		},

		"a record":               {[]Host{{Name: "db", Network: "staging"}}, []Record{{Name: "db", Addr: addr("192.0.2.7")}}, "warning: the record db of"},
		"a record, by a service": {[]Host{{Name: "x", Services: db}}, []Record{{Name: "db", Target: "example.com."}}, "warning: the record db of"},
		"a record of a network":  {[]Host{{Name: "db"}}, []Record{{Name: "db.default", Addr: addr("192.0.2.7")}}, "warning: the record db.default of"},
		"a name below a record":  {[]Host{{Name: "x.db"}}, []Record{{Name: "db", Addr: addr("192.0.2.7")}}, "warning: the record db of"},
		"another network's":      {[]Host{{Name: "db"}}, []Record{{Name: "db.staging", Addr: addr("192.0.2.7")}}, ""},
		"a record to itself":     {[]Host{{Name: "db"}}, []Record{{Name: "db", Target: "db.default."}}, ""},
	} {
		in := inventoryOf(tt.hosts...)
		for _, r := range tt.records {
			r.Name += "." + Domain
			in.records = append(in.records, r)
		}
		var got []string
		for _, c := range in.Conflicts() {
			got = append(got, fmt.Sprintf("%s: %s; %s", map[bool]string{false: "warning", true: "note"}[c.IsExpected], c.Problem, c.Fix))
		}
		if len(got) != min(len(tt.want), 1) || !strings.HasPrefix(strings.Join(got, ""), tt.want) {
			t.Errorf("%s: %q, want %q", name, got, tt.want)
		}
	}
}

// TestDiagnosisAgreesWithAnswers compares the listing and Inventory.Resolve with the answers of the zone.
func TestDiagnosisAgreesWithAnswers(t *testing.T) {
	t.Parallel()
	in := inventoryOf(
		Host{Name: "app"}, Host{Name: "web"}, Host{Name: "web", Node: nodeB}, Host{Name: "db", Node: nodeB}, Host{Name: "db", Node: nodeC},
		Host{Name: "mail", Owner: "prod/mail"}, Host{Name: "cache", Unready: true}, Host{Name: "cache", Node: nodeB},
	)
	z, app := in.zone(), addr("172.16.0.2")
	for name, tt := range map[string]struct {
		reason       Reason
		answer, list string
	}{
		"web":    {0, "172.16.0.3", "answered, hidden by local container"},
		"db":     {ReasonAmbiguous, "", "ambiguous name!, ambiguous name!"},
		"mail":   {ReasonOtherNamespace, "", "answered prod"},
		"cache":  {ReasonStopped, "", "hidden by local container!"},
		"nobody": {ReasonUnknown, "", ""},
	} {
		wantAddrs(t, z, app.String(), HostName(name, "default"), tt.answer)
		for _, typed := range []string{name, strings.ToUpper(name) + ".default", name + ".default.stellar.internal", name + ".stellar.internal."} {
			m := in.Resolve(typed, app)
			if got := strings.Trim(fmt.Sprint(m.Addrs()), "[]"); m.Reason != tt.reason || got != tt.answer {
				t.Errorf("%s has the reason %d and the addresses %q, want %d and %q", typed, m.Reason, got, tt.reason, tt.answer)
			}
		}
		var states []string
		for _, e := range slices.DeleteFunc(z.Entries(), func(e Entry) bool { return !strings.HasPrefix(e.Name, name+".") }) {
			states = append(states, strings.TrimSpace(e.State+" "+e.Namespace)+map[bool]string{true: "!"}[e.Fix != ""])
		}
		if got := strings.Join(states, ", "); got != tt.list {
			t.Errorf("%s is listed as %q, want %q", name, got, tt.list)
		}
	}
}
