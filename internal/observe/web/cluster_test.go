package web_test

import (
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/internal/observe/web"
)

// get decodes a successful response.
func get[T any](t *testing.T, h http.Handler, url string) T {
	t.Helper()
	r := do(t, h, url, nil)
	if r.StatusCode != http.StatusOK {
		t.Fatalf("%s: status %d: %v", url, r.StatusCode, decode[any](t, r))
	}
	return decode[T](t, r)
}

func handler(t *testing.T, f *fake) http.Handler { return web.New(f, token, nil).Handler(t.Context()) }

// column returns some fields of each row, joined by spaces.
func (r rows) column(fields ...string) (out []string) {
	for _, item := range r.Items {
		var values []string
		for _, field := range fields {
			if v, ok := item[field]; ok {
				values = append(values, fmt.Sprint(v))
			}
		}
		out = append(out, strings.Join(values, " "))
	}
	return out
}

func wantEqual[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("%s (-want +got):\n%s", what, diff)
	}
}

type diagram struct {
	From  string
	Sites []struct {
		Paths    []string
		Machines []struct{ Name string }
	}
	Links []struct {
		A, B  int
		Paths []string
		Down  bool
	}
	Total, Omitted int
}

// lines describes each site and link.
func (d diagram) lines() (out []string) {
	for _, s := range d.Sites {
		out = append(out, fmt.Sprint(s.Machines, s.Paths))
	}
	for _, l := range d.Links {
		out = append(out, fmt.Sprintf("%d-%d %v down=%t", l.A, l.B, l.Paths, l.Down))
	}
	return out
}

func TestDiagram(t *testing.T) {
	t.Parallel()
	sites := []string{"[{alpha}] []", "[{beta} {gamma}] [direct]", "[{delta}] []"}
	links := func(down ...bool) []string {
		return append(slices.Clone(sites), fmt.Sprintf("0-1 [tunnel] down=%t", down[0]), fmt.Sprintf("0-2 [tunnel] down=%t", down[1]), fmt.Sprintf("1-2 [relay] down=%t", down[2]))
	}
	tests := []struct {
		name   string
		change func(*fake)
		want   []string
	}{
		{"healthy", func(*fake) {}, links(false, false, false)},
		{"a dead site", func(f *fake) { f.nodes[3].Machine = "dead" }, links(false, true, true)},
		{"one dead machine of two", func(f *fake) { f.nodes[1].Machine = "dead" }, links(false, false, false)},
		{"a stopped agent", func(f *fake) { f.nodes[3].Status = api.NodeLost }, links(false, false, false)},
		{"a dead relay", func(f *fake) { f.nodes[0].Machine = "dead" }, links(true, true, true)},
		{"no relay, encrypted", func(f *fake) { f.topology.Policy.Relay, f.topology.Policy.Encrypt = false, true },
			[]string{sites[0], "[{beta} {gamma}] [tunnel]", sites[2], "0-1 [tunnel] down=false", "0-2 [tunnel] down=false", "1-2 [none] down=false"}},
		{"a router and a removed node", func(f *fake) { f.nodes[2].Role, f.nodes[3].Status = api.RoleRouter, api.NodeRemoved },
			[]string{sites[0], "[{beta}] []", "[{gamma}] []", "0-1 [tunnel] down=false"}},
	}
	for _, tt := range tests {
		f := cluster(4, 0)
		tt.change(f)
		wantEqual(t, tt.name, get[diagram](t, handler(t, f), "/api/topology").lines(), tt.want)
	}
}

func TestPathsFromSelectedMachine(t *testing.T) {
	t.Parallel()
	h := handler(t, cluster(4, 0))
	fromSelf := []string{"alpha", "beta tunnel", "delta tunnel", "gamma tunnel"}
	for from, want := range map[string][]string{"": fromSelf, "unknown": fromSelf, "beta": {"alpha tunnel", "beta", "delta relay", "gamma direct"}} {
		wantEqual(t, "from "+from, get[rows](t, h, "/api/machines?from="+from).column("name", "path"), want)
	}
}

// TestLimits: at the limits of docs/internals/limits.md, each response is small and counts everything.
func TestLimits(t *testing.T) {
	t.Parallel()
	f := cluster(4096, 10000)
	f.addNetworks(1000, 10)
	h := handler(t, f)
	for _, view := range []string{"topology", "machines", "networks", "grants", "names", "ports", "endpoints"} {
		r := do(t, h, "/api/"+view, nil)
		if body, err := io.ReadAll(r.Body); err != nil || r.StatusCode != http.StatusOK || len(body) > 64<<10 {
			t.Errorf("%s: status %d with %d bytes: %v", view, r.StatusCode, len(body), err)
		}
	}
	d := get[diagram](t, h, "/api/topology?from=node-4000")
	drawn := strings.Join(d.lines(), " ")
	for _, name := range []string{"node-0001", "node-4000", "node-3989"} { // this node, the selected one, the last dead one
		if !strings.Contains(drawn, name) {
			t.Errorf("%s is not drawn: %s", name, drawn)
		}
	}
	wantEqual(t, "drawn machines and links", []int{d.Total - d.Omitted, len(d.Links)}, []int{64, 0})
	wantEqual(t, "networks and grants", []int{get[rows](t, h, "/api/networks").Total, get[rows](t, h, "/api/grants").Total}, []int{1001, 10000})
}

func TestNetworksAndNames(t *testing.T) {
	t.Parallel()
	f := cluster(3, 0)
	id := strings.Repeat("ab", 32)
	f.nodes[1].Machine = "dead"
	f.endpoints = []api.Endpoint{{Container: id, DNSName: "shop-db-1.net-2.stellar.internal", Network: "net-2", Node: "beta", State: api.StateAttached}}
	replica := func(name, source, container, typ, state string) zone.Entry {
		return zone.Entry{Name: name + ".net-2.stellar.internal", Source: source, Container: "default/" + container, Type: typ, State: state}
	}
	f.names = []zone.Entry{
		replica("shop-db-1", "host", id, "A", "answered"), replica("db", "service", id, "A", "not ready"),
		{Name: "alpha.node.stellar.internal", Source: "machine", Type: "A", State: "answered"},
	}
	for i := range 9 {
		f.names = append(f.names, replica("db", "service", fmt.Sprint(i), "A", "answered"), replica("db", "service", fmt.Sprint(i), "AAAA", "answered"))
	}
	h := handler(t, f)
	wantEqual(t, "network found by its container", get[rows](t, h, "/api/networks?q=shop-db").column("name", "containers"),
		[]string{"net-2 [map[down:true name:shop-db-1 node:beta state:attached]]"})
	wantEqual(t, "endpoints of a network", get[rows](t, h, "/api/endpoints?network=net-2").column("container", "label"), []string{id + " shop-db-1"})
	wantEqual(t, "endpoints of another", get[rows](t, h, "/api/endpoints?network=default").Matched, 0)
	names := get[rows](t, h, "/api/names")
	wantEqual(t, "names", names.column("kind", "short", "answered", "replicas", "count"), []string{"service db 9 10 19", "container shop-db-1 1 1 1", "node alpha.node 0 0 1"})
	if entries := names.column("entries")[0]; !strings.HasPrefix(entries, "[map[container:shop-db-1 ") || strings.Count(entries, "map[") != 8 {
		t.Errorf("want 8 entries, the unready one first and by its name: %s", entries)
	}
	wantEqual(t, "entries of one name", get[rows](t, h, "/api/names?name=db.net-2.stellar.internal").Total, 19)
}

type portPage struct {
	rows
	Silent  []api.SilentNode
	Pending int
}

func TestForwardedPorts(t *testing.T) {
	t.Parallel()
	f := cluster(2, 0)
	f.public = api.PublicView{}
	f.forwards = []api.PortForward{
		{Node: "alpha", PublishedPort: api.PublishedPort{Protocol: "tcp", HostPort: 2222}, Target: "git", TargetNode: "beta"},
		{Node: "alpha", PublishedPort: api.PublishedPort{Protocol: "udp", HostPort: 27015}, Target: "game", Problem: &api.CheckFinding{Code: "port-forward"}},
	}
	got := get[portPage](t, handler(t, f), "/api/ports").column("node", "hostPort", "container", "target")
	if len(got) != 2 || got[0] != "alpha 2222 git map[node:beta]" || !strings.HasPrefix(got[1], "alpha 27015 game ") || !strings.Contains(got[1], "code:port-forward") {
		t.Errorf("the page lists %q", got)
	}
}

// The page must not say that anyone reaches a port, which a NAT or an allow-list would make false.
func TestPortClients(t *testing.T) {
	t.Parallel()
	port := func(number int, reach string) api.PublishedPort {
		return api.PublishedPort{Protocol: "tcp", HostPort: number, Reach: reach}
	}
	f := cluster(2, 0)
	f.public = api.PublicView{}
	f.forwards = []api.PortForward{
		{Node: "alpha", PublishedPort: port(443, "anyone")},
		{Node: "alpha", PublishedPort: port(2222, "anyone"), AllowFrom: "203.0.113.7/32"},
		{Node: "alpha", PublishedPort: port(5432, "private")},
	}
	h := handler(t, f)
	if got := get[portPage](t, h, "/api/ports").column("clients"); strings.Join(got, " ") != "unrestricted allow-list private" {
		t.Errorf("the page lists %q", got)
	}
	if got := get[portPage](t, h, "/api/ports?state=allow-list").column("allowFrom"); strings.Join(got, " ") != "203.0.113.7/32" {
		t.Errorf("the filter leaves %q", got)
	}
}

func TestPortsOfOtherNodes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := cluster(4, 0)
		f.public = api.PublicView{}
		endpoint := func(node int, state string, port int) {
			e := api.Endpoint{Container: fmt.Sprint("c", port), Node: f.nodes[node].Name, Address: netip.AddrFrom4([4]byte{172, 16, 0, byte(port)}), State: state}
			if state == api.StateAttached {
				f.endpoints = append(f.endpoints, e)
			}
			e.Ports = []api.PublishedPort{{Protocol: "tcp", HostPort: port}}
			f.replies[f.nodes[node].ID] = append(f.replies[f.nodes[node].ID], e)
		}
		endpoint(1, api.StateAttached, 80)
		endpoint(1, api.StateProvisional, 81)
		endpoint(1, api.StateAttached, 82)
		f.endpoints = f.endpoints[:1] // its lease has ended since the reply
		endpoint(2, api.StateAttached, 83)
		endpoint(3, api.StateAttached, 84)
		f.replies[f.nodes[1].ID][1].Node = "alpha" // beta cannot speak for alpha
		f.hanging = map[string]bool{f.nodes[2].ID: true}
		f.nodes[3].Status = api.NodeLost
		h := handler(t, f)
		check := func(when string, within time.Duration, ports, silent []string, pending int) {
			t.Helper()
			start := time.Now() // of the bubble's clock
			got := get[portPage](t, h, "/api/ports")
			if waited := time.Since(start); waited > within {
				t.Errorf("%s: waited %s, want at most %s", when, waited, within)
			}
			var names []string
			for _, s := range got.Silent {
				names = append(names, s.Node)
			}
			wantEqual(t, when, []any{got.column("node", "hostPort"), names, got.Pending}, []any{ports, silent, pending})
		}
		check("at first", time.Second, []string{"beta 80", "beta 81"}, []string{"delta"}, 1)
		time.Sleep(6 * time.Second)
		check("after the timeout", 0, []string{"beta 80", "beta 81"}, []string{"delta", "gamma"}, 0)
		f.set(func() { f.hanging, f.nodes[3].Status = nil, api.NodeReady })
		time.Sleep(6 * time.Second)
		get[portPage](t, h, "/api/ports")
		time.Sleep(2 * time.Second)
		check("when all answer", 0, []string{"beta 80", "beta 81", "gamma 83", "delta 84"}, nil, 0)
	})
}

// TestPeersTakeTurns: one poll causes a bounded number of requests, and only a view that needs
// other nodes' endpoints causes any.
func TestPeersTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := cluster(130, 0) // one is this node, one is lost, one removed
		h := handler(t, f)
		for _, view := range []string{"summary", "topology", "machines", "names", "map"} {
			get[any](t, h, "/api/"+view)
		}
		f.set(func() { wantEqual(t, "requests for other views", f.asked["PeerEndpoints"], 0) })
		for _, want := range []int{127 - 64, 0} {
			wantEqual(t, "pending nodes", get[portPage](t, h, "/api/ports").Pending, want)
			time.Sleep(5 * time.Second)
		}
	})
}

func TestNetworksHidePlaceholderProject(t *testing.T) {
	t.Parallel()
	f := cluster(3, 0)
	f.networks[1].Project = "_proxy"
	wantEqual(t, "networks of the placeholder", get[rows](t, handler(t, f), "/api/networks?q=_proxy").Matched, 0)
}
