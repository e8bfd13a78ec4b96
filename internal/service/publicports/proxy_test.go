package publicports

import (
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/service/catalog"
	"stellar.io/stellar/internal/service/proxies"
	"stellar.io/stellar/internal/service/traefik"
)

const proxyNetNS = 7

// scanWith returns the scan of a node whose only container is a proxy with the site local.example and these ports.
func scanWith(proxy proxies.Proxy, ports ...dockerstate.ListedPort) *scan {
	c := directory.Container{ListedPorts: ports}
	c.Labels = map[string]string{"caddy": "local.example"}
	const dockerSocket = "/" // Any file can stand for the socket, because only its identity matters.
	socket, _ := os.Stat(dockerSocket)
	proxy.NetNS, proxy.ReadsLabels, proxy.Sockets = proxyNetNS, true, append(proxy.Sockets, socket)
	if proxy.ListeningPorts == nil {
		proxy.ListeningPorts = func(string) ([]int, error) { return nil, nil }
	}
	return &scan{
		backend:     &Backend{Name: "home", Docker: dockerstate.NewAPI(dockerSocket), Served: func() []catalog.Served { return nil }},
		isInSwarm:   func() bool { return false },
		endpoints:   func() []directory.Endpoint { return nil },
		docker:      func() []directory.Container { return []directory.Container{c} },
		dockerNetNS: func(directory.Container) uint64 { return proxyNetNS },
		proxies:     func() []proxies.Proxy { return []proxies.Proxy{proxy} },
	}
}

func portTo(first, count int) api.PublicPort {
	return api.PublicPort{PublishedPort: api.PublishedPort{Protocol: "tcp", ContainerPort: first, Count: count}}
}

func hostsOf(proxy *api.Proxy) string {
	if proxy == nil {
		return "no proxy"
	}
	var hosts []string
	for _, r := range proxy.Routes {
		hosts = append(hosts, r.Host)
	}
	return strings.Join(hosts, " ")
}

func TestProxyBehindPublishedPortOfHost(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		published dockerstate.ListedPort
		forwarded api.PublicPort
		want      string
	}{
		{dockerstate.ListedPort{IP: "0.0.0.0", PrivatePort: 443, PublicPort: 443, Type: "tcp"}, portTo(443, 1), "local.example"},
		{dockerstate.ListedPort{IP: "", PrivatePort: 443, PublicPort: 8443, Type: "tcp"}, portTo(8440, 10), "local.example"},
		{dockerstate.ListedPort{IP: "", PrivatePort: 443, PublicPort: 8443, Type: "tcp"}, portTo(443, 1), "no proxy"},
		{dockerstate.ListedPort{IP: "", PrivatePort: 22, PublicPort: 443, Type: "tcp"}, portTo(443, 1), "no proxy"},
		{dockerstate.ListedPort{IP: "", PrivatePort: 443, PublicPort: 443, Type: "udp"}, portTo(443, 1), "no proxy"},
		{dockerstate.ListedPort{IP: "127.0.0.1", PrivatePort: 443, PublicPort: 443, Type: "tcp"}, portTo(443, 1), "no proxy"},
	} {
		s := scanWith(proxies.Proxy{Program: proxies.Caddy}, tt.published)
		if got := hostsOf(s.hostProxy(tt.forwarded)); got != tt.want {
			t.Errorf("%v behind %s: got %q, want %q", tt.published, tt.forwarded.Destination(), got, tt.want)
		}
	}
}

func TestGapsOfProxyWithDockersSocket(t *testing.T) {
	t.Parallel()
	complexRule := traefik.Installation{Static: traefik.Static{"providers.docker.defaultrule": "{{ trunc 3 .Name }}"}}
	for _, tt := range []struct {
		proxy     proxies.Proxy
		isInSwarm bool
		want      string
	}{
		{proxies.Proxy{Program: proxies.Caddy}, false, "[]"},
		{proxies.Proxy{Program: proxies.Caddy}, true, "Swarm's services"},
		{proxies.Proxy{Program: proxies.Traefik, Traefik: complexRule}, false, "cannot evaluate its defaultRule"},
	} {
		s := scanWith(tt.proxy, dockerstate.ListedPort{PrivatePort: 80})
		s.isInSwarm = func() bool { return tt.isInSwarm }
		if s.proxyAt(proxyNetNS, portTo(80, 1)) == nil || !strings.Contains(fmt.Sprint(s.gaps), tt.want) {
			t.Errorf("got the gaps %+v, want a proxy and %q", s.gaps, tt.want)
		}
	}
}

func TestListeningPortWithoutEntryPointIsGap(t *testing.T) {
	t.Parallel()
	for _, program := range []string{proxies.Traefik, proxies.Caddy} {
		s := scanWith(proxies.Proxy{
			Program: program, Traefik: traefik.Installation{Static: traefik.Static{}},
			ListeningPorts: func(string) ([]int, error) { return []int{80, 8443}, nil },
		})
		if s.proxyAt(proxyNetNS, portTo(80, 1)) == nil || s.proxyAt(proxyNetNS, portTo(22, 1)) != nil || len(s.gaps) > 0 {
			t.Errorf("%s: the known port or the closed port is wrong, with the gaps %+v", program, s.gaps)
		}
		if s.proxyAt(proxyNetNS, portTo(8443, 1)) == nil || len(s.gaps) != 1 || !strings.Contains(s.gaps[0].Message, "listens at port 8443/tcp") {
			t.Errorf("%s: got the gaps %+v, want a proxy with one gap", program, s.gaps)
		}
	}
}

func TestUnseenNamesOnlyLimitsThatApply(t *testing.T) {
	t.Parallel()
	known, unknown := portTo(443, 1), portTo(80, 1)
	known.Proxy, unknown.Target = &api.Proxy{}, "nginx"
	if got := Unseen(api.PublicView{Items: []api.PublicPort{known, portTo(22, 1)}}); len(got) != 1 {
		t.Errorf("without an unknown web server: %q", got)
	}
	if got := Unseen(api.PublicView{Items: []api.PublicPort{unknown, unknown}}); len(got) != 2 || !strings.HasSuffix(got[1], "by nginx") {
		t.Errorf("with an unknown web server: %q", got)
	}
	known.Proxy.Program = proxies.Traefik
	if got := Unseen(api.PublicView{Items: []api.PublicPort{known}}); len(got) != 1 || !strings.Contains(got[0], "whether Traefik has accepted") {
		t.Errorf("with Traefik: %q", got)
	}
}

// A socket proxy may lead anywhere, so it is a gap. The list still has the sites of the machine's own Docker.
func TestDiscoverySocketBesideSocketProxy(t *testing.T) {
	t.Parallel()
	path := t.TempDir()
	socket, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	s := scanWith(proxies.Proxy{Program: proxies.Caddy, Sockets: []fs.FileInfo{socket}})
	s.proxies()[0].Sockets[1] = nil
	remote := []traefik.Labelled{{Labels: map[string]string{"caddy": "remote.example"}}}
	s.backend.Served = func() []catalog.Served { return []catalog.Served{{Socket: path, IsComplete: true, Containers: remote}} }
	if got := hostsOf(s.proxyAt(proxyNetNS, portTo(443, 1))); got != "local.example remote.example" || len(s.gaps) != 1 {
		t.Errorf("got the hosts %q and the gaps %+v, want both sources and a gap", got, s.gaps)
	}
}

func TestOnlyServersReadPrivateHostNames(t *testing.T) {
	t.Parallel()
	public := host{advertised: netip.MustParseAddr("192.0.2.1")}
	for _, tt := range []struct {
		role     string
		listener host
		want     string
	}{
		{api.RoleNode, public, "[a.example], 0 gaps"},
		{api.RoleNode, host{hidden: true}, "[], 0 gaps"},
		{api.RoleNode, host{}, "[no proxy], 1 gaps"},
		{api.RoleRouter, host{}, "[no proxy], 1 gaps"},
		{api.RoleServer, host{}, "[a.example], 0 gaps"},
	} {
		s := scanWith(proxies.Proxy{})
		s.hidesPrivate = isFromNonServer(peerapi.WithCaller(t.Context(), peerapi.Caller{Role: tt.role}))
		var hosts []string
		for _, port := range s.disclosed(api.PublicPort{Proxy: &api.Proxy{Routes: []api.ProxyRoute{{Host: "a.example"}}}}, tt.listener) {
			hosts = append(hosts, hostsOf(port.Proxy))
		}
		if got := fmt.Sprintf("%v, %d gaps", hosts, len(s.gaps)); got != tt.want {
			t.Errorf("a %s asks about %+v: got %q, want %q", tt.role, tt.listener, got, tt.want)
		}
	}
	if isFromNonServer(t.Context()) {
		t.Error("a local user may not read the node's own host names")
	}
}
