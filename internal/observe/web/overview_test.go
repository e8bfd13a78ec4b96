package web_test

import (
	"context"
	"net/netip"
	"slices"
	"testing"

	"stellar.io/stellar/api"
)

func (f *fake) PublicPorts(context.Context) (api.PublicView, error) {
	return answerOf(f, "PublicPorts", func() api.PublicView { return f.public })
}

// samplePublic has two ports of one proxy, a port with an allow-list, a published range and an inactive port.
func samplePublic() api.PublicView {
	ipv4, ipv6 := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("2001:db8:1234:5678:9abc:def0:1234:5678")
	port := func(number int, target string, targetPort int) api.PublicPort {
		return api.PublicPort{
			Node: "server", Kind: api.PublicForwarded, Addresses: []netip.Addr{ipv4}, Target: target, TargetNode: "home",
			PublishedPort: api.PublishedPort{Protocol: "tcp", HostPort: number, ContainerPort: targetPort, Count: 1},
		}
	}
	web, secure, git, game, nas := port(80, "traefik", 80), port(443, "traefik", 443), port(2222, "git", 22), port(27015, "game", 27015), port(5001, "nas", 5001)
	web.Proxy = &api.Proxy{Program: "Traefik", Routes: []api.ProxyRoute{
		{Host: "notes.example.com", Protocol: "http", Router: "notes", Middlewares: []string{"sso@file", "compress"}, Container: "notes-app-1", Node: "home"},
		{Host: "notes.example.com", Conditional: true, Protocol: "http", Router: "notes-api", Container: "notes-app-1", Node: "home"},
		{Host: "photos.example.com", Protocol: "http", Router: "photos", Middlewares: []string{"lan-only"}, Container: "photos", Node: "home"},
	}}
	secure.Proxy = web.Proxy
	git.AllowFrom = "198.51.100.0/24,203.0.113.7/32"
	game.Kind, game.Protocol, game.Count, game.TargetNode, game.Addresses = api.PublicPublished, "udp", 6, "server", []netip.Addr{ipv4, ipv6}
	nas.External, nas.Inactive = "192.168.1.50", "the external service nas does not list the port"
	return api.PublicView{Items: []api.PublicPort{web, secure, git, nas, game}, Nodes: []api.PublicNode{{Name: "home"}, {Name: "server", Addresses: game.Addresses}}}
}

type overviewAnswer struct {
	State    api.CheckState
	Services serviceCounts
	Findings findingList
	Problem  *struct{ Message string }
	Public   struct {
		Items    []api.PublicPort
		Total    int
		Unlisted []string
		Problem  *struct{ Message string }
	}
}

// TestOverviewCounts also compares the counts with those of the views.
func TestOverviewCounts(t *testing.T) {
	t.Parallel()
	f := cluster(3, 10)
	crashed := &api.CheckFinding{Message: "crashed"}
	f.services = api.ServiceList{
		Items: append(sampleReplicas(), []api.ServiceInstance{
			{Project: "shop", Service: "app", Problem: crashed}, {Project: "shop", Service: "app"}, {Project: "shop", Service: "db"}, {Project: "blog", Service: "app"},
		}...),
		External: []api.ExternalService{{Name: "etcd"}, {Name: "nas", Readiness: api.ReplicaUnknown}, {Name: "printer", Node: "beta"}},
		Silent:   []api.SilentNode{{Node: "attic"}},
	}
	f.external = []api.CheckFinding{{Node: "beta", Subject: "printer"}}
	f.public.Items = slices.Repeat(f.public.Items, 20)
	h := handler(t, f)

	got := get[overviewAnswer](t, h, "/api/overview")
	wantEqual(t, "services", got.Services, serviceCounts{Total: 7, Failing: 2, Unknown: 1, Silent: 1})
	wantEqual(t, "services in their view", get[servicePage](t, h, "/api/services?q=db").Counts, got.Services)
	wantEqual(t, "public ports: listed, total", []int{len(got.Public.Items), got.Public.Total}, []int{50, 100})
	wantEqual(t, "public ports in their view", get[portPage](t, h, "/api/ports?q=public").Matched, got.Public.Total)
	wantEqual(t, "nodes without a public address", got.Public.Unlisted, []string{"home"})
}

func TestOverviewIsOKOnlyIfAllIsKnown(t *testing.T) {
	t.Parallel()
	finding := func(severity string) []api.CheckFinding { return []api.CheckFinding{{Severity: severity}} }
	failure := api.Errorf(api.CodeInternal, "no luck")
	for name, tt := range map[string]struct {
		change func(*fake)
		want   api.CheckState
	}{
		"healthy":             {func(*fake) {}, api.OK},
		"a drained node":      {func(f *fake) { f.nodes[1].Status = api.NodeDraining }, api.OK},
		"an error":            {func(f *fake) { f.report.Items = finding(api.SeverityError) }, api.Err},
		"a warning":           {func(f *fake) { f.report.Items = finding(api.SeverityWarning) }, api.Warn},
		"a note":              {func(f *fake) { f.report.Notes = []string{"node beta: no answer"} }, api.Warn},
		"an unknown replica":  {func(f *fake) { f.services.Items[0].Readiness = api.ReplicaUnknown }, api.Warn},
		"a lost router":       {func(f *fake) { f.nodes[2].Role, f.nodes[2].Status = api.RoleRouter, api.NodeLost }, api.Warn},
		"a dead machine":      {func(f *fake) { f.nodes[2].Machine = "dead" }, api.Warn},
		"a gap in the ports":  {func(f *fake) { f.public.Gaps = finding(api.SeverityWarning) }, api.Warn},
		"no list of ports":    {func(f *fake) { f.fail["PublicPorts"] = failure }, api.Warn},
		"no list of machines": {func(f *fake) { f.fail["Nodes"] = failure }, api.Warn},
		"no condition":        {func(f *fake) { f.fail["Condition"] = failure }, api.Warn},
	} {
		f := cluster(3, 0)
		f.services = api.ServiceList{Items: sampleReplicas()}
		tt.change(f)
		wantEqual(t, name, get[overviewAnswer](t, handler(t, f), "/api/overview").State, tt.want)
	}
}

// A public port has one row, whether an endpoint, a forwarded port or only Docker knows it.
func TestPublicPortsAreInPorts(t *testing.T) {
	t.Parallel()
	port := func(number int) api.PublishedPort {
		return api.PublishedPort{Protocol: "tcp", HostPort: number, ContainerPort: 80, Count: 1, Reach: "anyone"}
	}
	f := cluster(2, 1) // The only endpoint publishes port 8000.
	f.forwards = []api.PortForward{{Node: "alpha", PublishedPort: port(443), Target: "blog"}, {Node: "beta", PublishedPort: port(443), Target: "nas"}}
	f.public.Items = []api.PublicPort{
		{Node: "alpha", Kind: api.PublicForwarded, PublishedPort: port(443), Target: "blog"},
		{Node: "alpha", Kind: api.PublicPublished, PublishedPort: port(8000), Target: "web-00000"},
		{Node: "alpha", Kind: api.PublicPublished, PublishedPort: port(9443), Target: "plain"},
	}
	f.public.Items[1].HostAddress = netip.IPv4Unspecified()
	wantEqual(t, "rows", get[portPage](t, handler(t, f), "/api/ports").column("hostPort", "container", "public"),
		[]string{"443 blog true", "443 nas false", "8000 web-00000 true", "9443 plain true"})
}

// A part that fails must not look like a count of zero, and must not hide the other parts.
func TestOverviewReportsFailedPart(t *testing.T) {
	t.Parallel()
	f := cluster(3, 10)
	f.fail["PublicPorts"] = api.Errorf(api.CodeInternal, "no luck")

	got := get[overviewAnswer](t, handler(t, f), "/api/overview")
	if got.Public.Problem == nil || got.Problem != nil || got.Services.Total == 0 {
		t.Errorf("got %+v, want a problem in the public part only", got)
	}
}
