//go:build faults || release

package catalog

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/service/dockerapi"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/traefiktest"
	"stellar.io/stellar/internal/testx/wait"
	"stellar.io/stellar/ipam"
)

// TestTraefikReadsSeparatedLabels runs the real Traefik on the socket of node a, in a network of three machines. It
// covers the rewritten labels that two machines cannot produce, and the labels that Stellar itself adds.
func TestTraefikReadsSeparatedLabels(t *testing.T) {
	t.Parallel()
	const (
		header = " http.middlewares.auth.headers.customrequestheaders.login="
		admin  = "Host(`w`)&&PathPrefix(`/admin`)"
	)
	lab := newTraefikLab(t)
	stopped := lab.webServer("a", "stopped", "http.routers.stopped.rule="+admin)
	stopped.State = api.ServiceStopped
	in := inputOf(map[ipam.NodeID]*report{
		"a": reportOf(
			lab.webServer("a", "panel", ""), stopped,
			lab.webServer("a", "vault", "http.routers.vault.rule=Host(`vault`) http.routers.locked.rule=Host(`vault`)&&Path(`/admin`) http.routers.locked.middlewares=auth"),
			lab.webServer("a", "front", "http.routers.front.rule=Host(`front`) http.routers.front.service=app"),
		),
		"b": reportOf(
			lab.webServer("b", "panel", "http.routers.panel.rule=Host(`panel-b`)"),
			lab.webServer("b", "wiki", "http.routers.wiki.rule=Host(`w`) http.routers.admin.rule="+admin+" http.routers.admin.middlewares=auth"),
			lab.webServer("b", "films", "http.routers.app.rule=Host(`b`) http.routers.app.middlewares=auth http.services.app.loadbalancer.passhostheader=true"+header+"ben"),
		),
		"c": reportOf(
			lab.webServer("c", "panel", ""),
			lab.webServer("c", "films", "http.routers.app.rule=Host(`c`) http.routers.app.middlewares=auth http.services.app.loadbalancer.passhostheader=true"+header+"cy"),
		),
	}, "")
	in.isConnected, in.network.Members = true, nil
	for _, name := range []string{"a", "b", "c"} {
		in.network.Members = append(in.network.Members, member{ID: ipam.NodeID(name), Name: name, Subnet: netip.MustParsePrefix("10.1.0.0/16")})
	}
	const fromFile = "http: {routers: {file: {rule: 'Host(`file`)', middlewares: [auth@docker], service: vault@docker}}}"
	visit := lab.startTraefik(lab.serve(in.merge().containers), fromFile).Visit
	wait.Until(t, "Traefik has read the socket and its file", func() error {
		if got := visit("file", "/"); got != "status 403" {
			return fmt.Errorf("the plain name of the two logins answers %q", got)
		}
		return nil
	})
	for _, c := range []struct{ host, path, want string }{
		{"panel", "/", "panel@a"},
		{"panel-b", "/", "panel@b"},
		{"b", "/", "films@b ben"},
		{"c", "/", "films@c cy"},
		{"vault", "/", "vault@a"},
		{"vault", "/admin", "status 403"},
		{"front", "/", "status 418"},
		{"w", "/", "wiki@b"},
		{"w", "/admin", "status 404"},
	} {
		for range 4 { // A merged service would alternate between its containers.
			if got := visit(c.host, c.path); got != c.want {
				t.Errorf("%s%s: got %q, want %q", c.host, c.path, got, c.want)
			}
		}
	}
}

// TestStoppedContainerOpensNoPath checks that Traefik keeps a router of its own machine, and thus the router's login, when
// a container is stopped on which the router depends only indirectly.
func TestStoppedContainerOpensNoPath(t *testing.T) {
	t.Parallel()
	const (
		errorPages = " http.middlewares.pages.errors.status=404 http.middlewares.pages.errors.query=/ http.middlewares.pages.errors.service=pages"
		login      = " http.middlewares.auth.headers.customrequestheaders.login=ann"
		chain      = " http.middlewares.sso.chain.middlewares=central"
		central    = " http.middlewares.central.headers.customrequestheaders.login=ben"
	)
	lab := newTraefikLab(t)
	withAdminPath := func(name, middlewares, definitions string) directory.Container {
		const routers = "http.routers.%[1]s.rule=Host(`%[1]s`) http.routers.%[1]s-admin.rule=Host(`%[1]s`)&&Path(`/admin`) http.routers.%[1]s-admin.middlewares=%[2]s"
		return lab.webServer("a", name, fmt.Sprintf(routers, name, middlewares)+definitions)
	}
	stopped := func(name, labels string) directory.Container {
		c := lab.webServer("a", name, labels)
		c.State = api.ServiceStopped
		return c
	}
	in := inputOf(map[ipam.NodeID]*report{"a": reportOf(
		withAdminPath("vault", "pages,auth", errorPages+login), stopped("pages", "http.services.pages.loadbalancer.passhostheader=true"),
		withAdminPath("wiki", "sso", chain), stopped("sso", chain+central),
	)}, "")
	in.isConnected = true
	visit := lab.startTraefik(lab.serve(in.merge().containers), "http: {routers: {file: {rule: 'Host(`file`)', service: noop@internal}}}").Visit
	wait.Until(t, "Traefik has read the socket", func() error {
		if got := visit("vault", "/"); got != "vault@a" {
			return fmt.Errorf("the app answers %q", got)
		}
		return nil
	})
	if got, want := visit("vault", "/admin"), "vault@a ann"; got != want {
		t.Errorf("while the service of the error pages is stopped: got %q, want %q", got, want)
	}
	if got, want := visit("wiki", "/admin"), "status 403"; got != want {
		t.Errorf("while a login is stopped whose chain the app repeats: got %q, want %q", got, want)
	}
}

// traefikLab is a network namespace for Traefik and its backends. It has the addresses of all nodes' containers.
type traefikLab struct {
	t   *testing.T
	ns  *testx.NetNS
	dir string
}

// routesFile is the file of Traefik's file provider, in traefikLab.dir.
const routesFile = "routes.yaml"

func newTraefikLab(t *testing.T) traefikLab {
	lab := traefikLab{t: t, ns: testx.NewNetNS(t), dir: t.TempDir()}
	lab.ns.Run(t, "ip", "address", "add", "10.1.0.1/16", "dev", "lo")
	return lab
}

// webServer returns a container whose port answers with its name, its node and the request's header "Login".
func (lab traefikLab) webServer(node, name, labels string) directory.Container {
	server := &httptest.Server{Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, name+"@"+node)
		if login := r.Header.Get("Login"); login != "" {
			fmt.Fprint(w, " "+login)
		}
	})}}
	err := lab.ns.Do(func() (err error) {
		server.Listener, err = net.Listen("tcp", fmt.Sprintf("10.1.%d.2:0", node[0]-'a'))
		return err
	})
	if err != nil {
		lab.t.Fatal(err)
	}
	server.Start()
	lab.t.Cleanup(server.Close)
	at := netip.MustParseAddrPort(server.Listener.Addr().String())
	c := labelled(running(name, at.Addr().String()), labels)
	c.ExposedPorts = []string{fmt.Sprint(at.Port())}
	return c
}

// serve serves the containers on a socket, and returns the socket's path.
func (lab traefikLab) serve(containers []*dockerapi.Container) string {
	socket, err := net.Listen("unix", filepath.Join(lab.dir, "s"))
	if err != nil {
		lab.t.Fatal(err)
	}
	list := dockerapi.NewList()
	list.Set(dockerapi.Network{ID: derivedID("proxy"), Name: "proxy"}, containers)
	lab.t.Cleanup(spawn(lab.t.Context(), func(ctx context.Context) {
		if err := (dockerapi.Server{List: list}).Run(ctx, socket); err != nil {
			lab.t.Error(err)
		}
	}))
	return socket.Addr().String()
}

// startTraefik starts Traefik with a socket and with the given content of routesFile.
func (lab traefikLab) startTraefik(socket, file string, flags ...string) *traefiktest.Traefik {
	path := filepath.Join(lab.dir, routesFile)
	if err := os.WriteFile(path, []byte(file), 0o600); err != nil {
		lab.t.Fatal(err)
	}
	flags = slices.Concat(traefikFlags(socket), []string{"--providers.file.filename=" + path}, flags)
	return traefiktest.Start(lab.t, lab.ns, traefiktest.Options{Dir: lab.dir, Flags: flags})
}

func traefikFlags(socket string) []string {
	return []string{
		"--global.checknewversion=false", "--entrypoints.web.address=:80", "--providers.providersthrottleduration=10ms",
		"--providers.docker.endpoint=unix://" + socket,
	}
}
