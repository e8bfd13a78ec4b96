//go:build faults || release

package catalog

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/service/dockerapi"
	"stellar.io/stellar/internal/service/inventory"
	"stellar.io/stellar/internal/testx"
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
	stopped := webServer(t, "a", "stopped", "http.routers.stopped.rule="+admin)
	stopped.State = api.ServiceStopped
	in := inputOf(map[ipam.NodeID]*report{
		"a": reportOf(
			webServer(t, "a", "panel", ""), stopped,
			webServer(t, "a", "vault", "http.routers.vault.rule=Host(`vault`) http.routers.locked.rule=Host(`vault`)&&Path(`/admin`) http.routers.locked.middlewares=auth"),
			webServer(t, "a", "front", "http.routers.front.rule=Host(`front`) http.routers.front.service=app"),
		),
		"b": reportOf(
			webServer(t, "b", "panel", "http.routers.panel.rule=Host(`panel-b`)"),
			webServer(t, "b", "wiki", "http.routers.wiki.rule=Host(`w`) http.routers.admin.rule="+admin+" http.routers.admin.middlewares=auth"),
			webServer(t, "b", "films", "http.routers.app.rule=Host(`b`) http.routers.app.middlewares=auth http.services.app.loadbalancer.passhostheader=true"+header+"ben"),
		),
		"c": reportOf(
			webServer(t, "c", "panel", ""),
			webServer(t, "c", "films", "http.routers.app.rule=Host(`c`) http.routers.app.middlewares=auth http.services.app.loadbalancer.passhostheader=true"+header+"cy"),
		),
	}, "")
	in.isConnected, in.network.Members = true, nil
	for _, name := range []string{"a", "b", "c"} {
		in.network.Members = append(in.network.Members, member{ID: ipam.NodeID(name), Name: name, Subnet: netip.MustParsePrefix("127.0.0.0/8")})
	}
	const fromFile = "http: {routers: {file: {rule: 'Host(`file`)', middlewares: [auth@docker], service: vault@docker}}}"
	visit := startTraefik(t, in.merge().containers, fromFile)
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

// webServer returns a container whose port answers with its name, its node and the request's header "Login".
func webServer(t *testing.T, node, name, labels string) inventory.Container {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, name+"@"+node)
		if login := r.Header.Get("Login"); login != "" {
			fmt.Fprint(w, " "+login)
		}
	}))
	t.Cleanup(server.Close)
	at := netip.MustParseAddrPort(server.Listener.Addr().String())
	c := labelled(running(name, at.Addr().String()), labels)
	c.ExposedPorts = []string{fmt.Sprint(at.Port())}
	return c
}

// startTraefik serves the containers on a socket, and starts Traefik with that socket and one dynamic configuration
// file. The returned function requests a page, and returns its text or its status.
func startTraefik(t *testing.T, containers []*dockerapi.Container, file string) (visit func(host, path string) string) {
	program, dir := testx.Unpacked(t, "traefik")+"/usr/bin/traefik", t.TempDir()
	socket, err := net.Listen("unix", filepath.Join(dir, "s"))
	if err != nil {
		t.Fatal(err)
	}
	list := dockerapi.NewList()
	list.Set(dockerapi.Network{ID: derivedID("proxy"), Name: "proxy"}, containers)
	t.Cleanup(spawn(t.Context(), func(ctx context.Context) {
		if err := (dockerapi.Server{List: list}).Run(ctx, socket); err != nil {
			t.Error(err)
		}
	}))
	if err := os.WriteFile(filepath.Join(dir, "routes.yaml"), []byte(file), 0o600); err != nil {
		t.Fatal(err)
	}
	// Other tests listen on 127.0.0.1, so this address is free in spite of its fixed port.
	pid := os.Getpid()
	address := fmt.Sprintf("127.%d.%d.%d:18080", 128+pid>>16&63, pid>>8&255, pid&255)
	traefik := exec.CommandContext(t.Context(), program, "--global.checknewversion=false", "--entrypoints.web.address="+address,
		"--providers.docker.endpoint=unix://"+socket.Addr().String(), "--providers.file.filename="+filepath.Join(dir, "routes.yaml"),
		"--providers.providersthrottleduration=10ms")
	traefik.Stdout, traefik.Stderr = t.Output(), t.Output()
	if err := traefik.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = traefik.Wait() }) // The end of the test's context kills Traefik.
	client := &http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableKeepAlives: true}}
	return func(host, path string) string {
		request, err := http.NewRequest(http.MethodGet, "http://"+address+path, nil)
		if err != nil {
			return err.Error()
		}
		request.Host = host
		response, err := client.Do(request)
		if err != nil {
			return err.Error()
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		switch {
		case err != nil:
			return err.Error()
		case response.StatusCode != http.StatusOK:
			return fmt.Sprint("status ", response.StatusCode)
		}
		return string(body)
	}
}
