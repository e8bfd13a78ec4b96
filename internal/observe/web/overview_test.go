package web_test

import (
	"context"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/observe/web"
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
	Services struct {
		Total, Failing, Silent int
		Problem                *struct{ Message string }
	}
	Forwards struct{ Findings struct{ Count int } }
	Public   struct {
		Items    []api.PublicPort
		Total    int
		Unlisted []string
		Problem  *struct{ Message string }
	}
}

func TestOverviewCounts(t *testing.T) {
	t.Parallel()
	f := cluster(3, 10)
	crashed := &api.CheckFinding{Message: "crashed"}
	f.services = api.ServiceList{
		Items: []api.ServiceInstance{
			{Project: "shop", Service: "app", Problem: crashed}, {Project: "shop", Service: "app"}, {Project: "shop", Service: "db"}, {Project: "blog", Service: "app"},
		},
		External: []api.ExternalService{{State: api.ExternalAnswering}, {State: api.ExternalUnknown}, {State: api.ExternalSilent}},
		Silent:   []api.SilentNode{{Node: "attic"}},
	}
	f.forwards = []api.PortForward{{}, {Problem: crashed}}
	f.public.Items = slices.Repeat(f.public.Items, 20)

	got := get[overviewAnswer](t, handler(t, f), "/api/overview")
	wantEqual(t, "services: total, failing, silent nodes", []int{got.Services.Total, got.Services.Failing, got.Services.Silent}, []int{6, 2, 1})
	wantEqual(t, "failing forwarded ports", got.Forwards.Findings.Count, 1)
	wantEqual(t, "public ports: listed, total", []int{len(got.Public.Items), got.Public.Total}, []int{50, 100})
	wantEqual(t, "nodes without a public address", got.Public.Unlisted, []string{"home"})
}

// firewalledPorts is a source whose forwarded ports fail only under a probe.
type firewalledPorts struct {
	*fake
	probes int
}

func (s *firewalledPorts) PortForwards(_ context.Context, q api.PortForwardQuery) ([]api.PortForward, error) {
	ports := slices.Clone(s.forwards)
	if q.Probe {
		s.probes++
		ports[0].Problem = &api.CheckFinding{Message: "a firewall drops it"}
	}
	return ports, nil
}

func TestOverviewProbesSparingly(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		src := &firewalledPorts{fake: cluster(3, 0)}
		src.forwards = []api.PortForward{{Target: "app"}}
		h := web.New(src, token, nil).Handler(t.Context())
		wantAfter := func(pause time.Duration, probes int) {
			t.Helper()
			time.Sleep(pause)
			got := get[overviewAnswer](t, h, "/api/overview")
			wantEqual(t, "failing ports and probes", []int{got.Forwards.Findings.Count, src.probes}, []int{1, probes})
		}
		wantAfter(0, 1)
		wantAfter(30*time.Second, 1)
		wantAfter(30*time.Second, 2)
		src.forwards[0].TargetNode = "home"
		wantAfter(5*time.Second, 3)
	})
}

// A part that fails must not look like a count of zero, and must not hide the other parts.
func TestOverviewReportsFailedPart(t *testing.T) {
	t.Parallel()
	f := cluster(3, 10)
	f.fail["PublicPorts"] = api.Errorf(api.CodeInternal, "no luck")

	got := get[overviewAnswer](t, handler(t, f), "/api/overview")
	if got.Public.Problem == nil || got.Services.Problem != nil || got.Services.Total == 0 {
		t.Errorf("got %+v, want a problem in the public part only", got)
	}
}
