package main

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/api"
)

func proxyPort(number int, routes ...api.ProxyRoute) api.PublicPort {
	return api.PublicPort{
		Node: "server", PublishedPort: api.PublishedPort{Protocol: "tcp", HostPort: number, ContainerPort: number, Count: 1},
		Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.1")}, Target: "edge", TargetNode: "home", Proxy: &api.Proxy{Program: "Traefik", Routes: routes},
	}
}

// The labels' texts must not reach the terminal as control characters.
func TestPortNoticeListsHostNames(t *testing.T) {
	t.Parallel()
	var got strings.Builder
	printPortNotice(&got, proxyPort(443,
		api.ProxyRoute{Host: "nas.example", Protocol: "http", Router: "nas", Container: "nas", Node: "home"},
		api.ProxyRoute{Host: "a\x1b[2K", Conditional: true, Protocol: "tcp", Router: "b\n", Middlewares: []string{"sso", "c\t"}, Container: "d\r", Node: "home"},
	))
	want := `Port 443/tcp of server opens edge:443 to everyone on the internet.
Traefik in edge on home serves these host names there, whether or not they have a public DNS record:
  HOST                       MIDDLEWARES   ROUTER      CONTAINER
  nas.example                none          nas         nas on home
  a\x1b[2K (some requests)   sso,c\t       b\n (tcp)   d\r on home
The routes that you add later become public too.
`
	if diff := cmp.Diff(want, got.String()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestPortsWithTheSameRoutesShareAList(t *testing.T) {
	t.Parallel()
	route := api.ProxyRoute{Host: "a", Protocol: "http", Router: "a"}
	var got strings.Builder
	printProxies(&got, []api.PublicPort{{Target: "git"}, proxyPort(80, route), proxyPort(81), proxyPort(443, route)})
	want := `
Host names behind 80/tcp, 443/tcp of server (Traefik in edge on home):
  HOST   MIDDLEWARES   ROUTER   CONTAINER
  a      none          a        -

Host names behind 81/tcp of server (Traefik in edge on home):
  none found
`
	if diff := cmp.Diff(want, got.String()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
