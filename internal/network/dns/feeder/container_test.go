package feeder

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/internal/directory"
)

// TestViewSkipsUnusableEndpoints makes one of a container's two endpoints unusable. Once the endpoint's interface is
// gone too, Host.Networks must omit that endpoint's network.
func TestViewSkipsUnusableEndpoints(t *testing.T) {
	b := newAgentBed(t)
	b.led = false
	b.endpoints = []directory.Lease{endpointAt("app", "172.16.0.2"), endpointAt("app", "172.20.0.2")}
	front, back := &b.endpoints[0], &b.endpoints[1]
	back.Network, back.Owner.Interface, back.Position = "back", "eth1", 1
	want := func(when string, networks ...string) {
		t.Helper()
		b.sync()
		if got := b.server.Zone().Host(back.Addr).Networks; !slices.Equal(got, networks) {
			t.Errorf("%s: networks %q, want %q", when, got, networks)
		}
	}
	front.Unusable = true
	want("while the interface outlives the rejection", "default", "back")
	front.Attached = false
	want("rejected")
	b.restart()
	front.Unusable, front.Known, back.Known = false, false, false
	want("before the labels are read")
	front.Known, back.Known = true, true
	want("accepted again", "default", "back")
}

// TestWhoseFirstQueryWaits checks that the server delays a container's first query only if the answer may depend on
// container settings that the server has not received yet.
func TestWhoseFirstQueryWaits(t *testing.T) {
	b := newAgentBed(t)
	b.led = false
	b.sync()
	const at = "172.16.0.2"
	for _, c := range []struct {
		name   string
		change func(*directory.Lease)
		waits  bool
	}{
		{"attached without a valid name", func(e *directory.Lease) { e.Attached, e.Owner.ID = true, strings.Repeat("x", 70) }, false},
		{"one network", func(*directory.Lease) {}, false},
		{"unread labels", func(e *directory.Lease) { e.Known = false }, true},
		{"several networks", func(e *directory.Lease) { e.Multihomed = true }, true},
		{"links", func(e *directory.Lease) { e.Links = "db:sql" }, true},
		{"resolvers", func(e *directory.Lease) { e.Resolvers = "192.0.2.53" }, true},
		{"project", func(e *directory.Lease) { e.Names.Project = "shop" }, true},
		{"namespace", func(e *directory.Lease) { e.Owner.Namespace = "staging" }, true},
		{"Docker", func(e *directory.Lease) { e.Owner.Namespace = "moby" }, true},
	} {
		b.endpoints = nil
		b.sync()
		// The new container must not inherit a timeout from the previous container at this address. Create such a
		// timeout by simulating a query. The timeout expires at once, because synctest's clock is in the past.
		synctest.Test(t, func(*testing.T) { b.server.Zone().AwaitsHost(addr(at)) })

		b.endpoints = []directory.Lease{endpointAt("app", at)}
		b.endpoints[0].Attached = false
		c.change(&b.endpoints[0])
		b.sync()
		if got := b.server.Zone().AwaitsHost(addr(at)); got != c.waits {
			t.Errorf("%s: waits: %t", c.name, got)
		}
		b.restart()
		b.sync()
		if got := b.server.Zone().AwaitsHost(addr(at)); got != c.waits {
			t.Errorf("%s, after a restart of the agent: waits: %t", c.name, got)
		}
	}
}

func TestParseResolvers(t *testing.T) {
	t.Parallel()
	e := directory.Lease{Addr: addr("172.16.0.2"), Resolvers: "127.0.0.1,0.0.0.0,172.16.0.2,172.20.0.2,192.0.2.1,192.0.2.2,2001:db8::3,192.0.2.4,"}
	if got := fmt.Sprint(parseResolvers(e, []directory.Lease{e, {Addr: addr("172.20.0.2")}})); got != "[192.0.2.1 192.0.2.2 2001:db8::3]" {
		t.Errorf("resolvers of %s: %s", e.Resolvers, got)
	}
}

func TestParseLinks(t *testing.T) {
	t.Parallel()
	want := map[string]string{
		"database": "db", "web": "db", "db": "web", "sql.example.com": "db", "cache": "gone", "lake": "store.data", "paper": "printer", "host": "db",
	}
	got := parseLinks("DB:Database,web:database,db:web,web:db,db:sql.example.com,gone:cache,store.data:lake,printer:paper,db:host")
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// TestViewFollowsLeases checks that the zone's Host.Networks and Host.Links for a container are updated when the
// container's endpoints change. This must work without a Raft leader and after a restart of the agent.
func TestViewFollowsLeases(t *testing.T) {
	b := newAgentBed(t)
	b.led = false
	endpoint := func(id, at, network, ifname string, position int) directory.Lease {
		e := endpointAt(id, at)
		e.Network, e.Owner.Interface, e.Position, e.Links = network, ifname, position, "DB:sql,"
		return e
	}
	nameless := strings.Repeat("x", 70)
	b.endpoints = []directory.Lease{
		endpoint("app", "172.16.0.2", "default", "eth0", 1), endpoint("app", "172.20.0.2", "back", "eth1", 0), endpointAt("alone", "172.16.0.3"),
		endpoint(nameless, "172.16.0.4", "default", "eth0", 0), endpoint(nameless, "172.20.0.4", "back", "eth1", 1),
	}
	b.endpoints[1].Attached = false
	want := func(when, at string, networks ...string) {
		t.Helper()
		b.sync()
		h := b.server.Zone().Host(addr(at))
		if !slices.Equal(h.Networks, networks) || h.Links["sql"] != "db" {
			t.Errorf("%s: %s has networks %q and links %q, want %q", when, at, h.Networks, h.Links, networks)
		}
	}
	want("before the second attach", "172.16.0.2", "back", "default")
	want("without a name", "172.16.0.4", "default", "back")
	b.endpoints[1].Attached = true
	b.announcer.SetSearch(addr("172.20.0.2"), []string{"office.test"})
	want("attached", "172.20.0.2", "back", "default")
	if diff := cmp.Diff([]string{"office.test."}, b.server.Zone().Host(addr("172.16.0.2")).Search); diff != "" {
		t.Errorf("search domains at the second address:\n%s", diff)
	}
	report, err := b.announcer.Report().Encode()
	text := string(report)
	hasLocalData := strings.Contains(text, "sql") || strings.Contains(text, "networks") || strings.Contains(text, "172.16.0.4")
	if err != nil || hasLocalData {
		t.Errorf("the report for peers: %s, %v", report, err)
	}

	b.restart()
	for i := range 2 {
		e := &b.endpoints[i]
		e.Known, e.Position, e.Links = false, 0, ""
	}
	want("before the labels are read", "172.16.0.2", "back", "default")
	b.endpoints = slices.Delete(b.endpoints, 1, 2)
	want("after a detach", "172.16.0.2")
}
