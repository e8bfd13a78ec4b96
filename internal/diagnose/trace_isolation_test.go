package diagnose

import (
	"net/netip"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/diagnose/trace"
	"stellar.io/stellar/ipam"
)

func TestIsolationFix(t *testing.T) {
	t.Parallel()
	d := dockerNames(
		dockerService("diary", "app", "server", []string{"edge"}, nil),
		dockerService("diary", "db", "home", []string{"back"}, nil),
		dockerService("blog", "web", "server", []string{"edge"}, nil),
		dockerService("diary", "api", "home", []string{"back", "edge"}, nil),
	)
	d.clients = []entry{{node: "server", name: "client:laptop", network: "edge", isClient: true, address: netip.MustParseAddr("10.64.0.9")}}
	endAt := func(i int) traceEnd {
		e := d.endpoints[i]
		return traceEnd{nodeID: e.node, TraceEnd: api.TraceEnd{Kind: api.TraceContainer, Node: string(e.node), Namespace: "moby", Container: e.ref.Container, Address: e.address}}
	}
	app, db, apiInBack := endAt(0), endAt(1), endAt(3)
	detached := db
	detached.service = &api.ServiceInstance{Networks: []string{"back", "edge"}}
	redis, web := netip.MustParseAddrPort("0.0.0.0:6379"), netip.MustParseAddrPort("0.0.0.0:80")
	const admits = "edge (also blog-web-1 on server, client:laptop on server, diary-api-1 on home) reach this port of every member of network back (also diary-api-1 on home)"
	for _, tt := range []struct {
		name      string
		ends      isolatedEnds
		note, fix string
	}{
		{"a typed port", isolatedEnds{to: db, toNetwork: "back", port: 5432}, admits, "stellar network allow edge back --port tcp/5432"},
		{"the only listening port", isolatedEnds{to: db, toNetwork: "back", listener: trace.AnyListener("home", []netip.AddrPort{redis})}, admits, "stellar network allow edge back --port tcp/6379"},
		{"several listening ports", isolatedEnds{to: db, toNetwork: "back", listener: trace.AnyListener("home", []netip.AddrPort{redis, web})}, "0.0.0.0:80, 0.0.0.0:6379", ": stellar trace 10.64.0.1 10.64.0.2:80"},
		{"no known port", isolatedEnds{to: db, toNetwork: "back"}, admits, "stellar network allow edge back --port tcp/PORT"},
		{"another network is shared", isolatedEnds{to: apiInBack, toNetwork: "back", port: 80}, "both containers are in network edge", ": stellar trace 10.64.0.1 10.64.0.5:80"},
		{"an endpoint is missing", isolatedEnds{to: detached, toNetwork: "back", port: 80}, "has no working address there", "on node home: stellar check"},
		{"an internal network", isolatedEnds{}, "all of network edge connect to the outside (also blog-web-1", "stellar network set edge --internal=false"},
		{"the source's node is no server", isolatedEnds{to: db, toNetwork: "back", port: 80, onServer: "on node vps: "}, admits, "on node vps: stellar network allow edge back --port tcp/80"},
	} {
		tt.ends.from, tt.ends.fromNetwork = app, "edge"
		note, fix := d.isolationFix(tt.ends)
		if !strings.Contains(note, tt.note) || !strings.HasSuffix(fix, tt.fix) {
			t.Errorf("%s: the note is %q, and the fix %q", tt.name, note, fix)
		}
	}
}

func TestOnServer(t *testing.T) {
	t.Parallel()
	s := twoHomes(t)
	data, err := ipam.Envelope{Commands: []ipam.Command{
		ipam.RegisterNode{Node: idOf("e"), Name: "e", Mode: ipam.ModeBridge, Address: "192.0.2.9:9640", Role: ipam.RoleNode},
	}}.Encode()
	if err != nil {
		t.Fatal(err)
	}
	if out, err := s.Apply(s.Index()+1, data); err != nil || out.Results[0].Err != nil {
		t.Fatalf("register a node: %v, %+v", err, out.Results)
	}
	if got := onServer(s, idOf("b")); got != "" {
		t.Errorf("a server is sent remoteEndpoints: %q", got)
	}
	if got := onServer(s, idOf("e")); got != "on node a: " {
		t.Errorf("a node gets the prefix %q", got)
	}
}
