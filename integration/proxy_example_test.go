//go:build release

package integration

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

func proxyFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile("../examples/proxy/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

const proxiedServices = composeServer + `name: home
services:
  wiki: {<<: *server, environment: {WHO: "${WHO:-wiki}"}, networks: [default, proxy]}
  git:
    <<: *server
    command: [sh, -c, "echo git >/tmp/index.html; exec httpd -f -p 3000 -h /tmp"]
    labels: {stellar.io/ready: "tcp:3000"}
    networks: [proxy]
  db: {<<: *server}
networks: {proxy: {external: true}}
`

// TestProxyExample runs each proxy of examples/proxy on a server, for services behind a NAT.
func TestProxyExample(t *testing.T) {
	t.Parallel()
	need.Programs(t, "curl")
	nginx := programImage(t, "nginx", "nginx", "-e", "stderr", "-c", "/etc/nginx.conf")
	nginx.Files = append(nginx.Files, testx.File{Path: "etc/nginx.conf", Mode: 0o644, Data: []byte(nginxMain)})
	in := newLab(t)
	server, home, _ := in.startServerAndHome(nodeOptions{docker: debianDocker})
	server.daemon.load(nginx, programImage(t, "caddy:2", "caddy", "run", "--config", "/etc/caddy/Caddyfile"))

	server.cli("network", "create", "proxy", "--docker")
	proxy := server.project("proxy", proxyFile(t, "compose.yaml"))
	proxy.write("Caddyfile", proxyFile(t, "Caddyfile"))
	proxy.write(".env", "DOMAIN=example.com\nCADDY_OPTION=local_certs\n")
	proxy.compose("up", "-d")
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(proxy.try("logs", "--tail", "20"))
		}
	})
	services := home.project("home", proxiedServices)
	services.compose("up", "-d")

	visit := func(url string) (string, error) {
		out, err := in.lan.Outside.Output("curl", "-fsSLk", "--noproxy", "*", "-m", "10", "--connect-to", "::192.0.2.1:", url)
		return strings.TrimSpace(out), err
	}
	serves := func(url, want string) {
		t.Helper()
		server.eventually(url+" answers", func() error {
			if got, err := visit(url); err != nil || got != want {
				return fmt.Errorf("got %q, want %q: %w", got, want, err)
			}
			return nil
		})
	}
	refuses := func(scheme string, hosts ...string) {
		t.Helper()
		for _, host := range append(hosts, "db.example.com", "nothing.example.com", "wiki.example.org", "wiki.x.example.com", "example.com", "192.0.2.1") {
			if got, err := visit(scheme + "://" + host + "/"); err == nil {
				t.Errorf("%s://%s is served: %s", scheme, host, got)
			}
		}
	}
	serves("http://wiki.example.com/", "wiki")
	serves("https://git.example.com/", "git")
	refuses("http", "caddy.example.com")
	refuses("https", "caddy.example.com")
	if certificates := server.docker("exec", "proxy-caddy-1", "find", "/root", "/data", "-name", "*.example.*.crt"); len(strings.Fields(certificates)) != 2 {
		t.Errorf("want certificates for wiki and git alone:\n%s", certificates)
	}

	// Each proxy follows the service through an update.
	update := func(url, version string) {
		t.Helper()
		services.write(".env", "WHO="+version+"\n")
		services.compose("up", "-d")
		serves(url, version)
	}
	update("https://wiki.example.com/", "v2")
	replace := func(image, file, target string) {
		t.Helper()
		proxy.write(file, proxyFile(t, file))
		proxy.write("compose.yaml", strings.NewReplacer("docker.io/library/caddy:2", image+"\n    stop_signal: SIGKILL", "./Caddyfile:/etc/caddy/Caddyfile", "./"+file+":"+target).
			Replace(proxyFile(t, "compose.yaml")))
		proxy.compose("up", "-d")
	}
	replace("nginx", "nginx.conf", "/etc/site.conf")
	serves("http://wiki.example.com/", "v2")
	refuses("http", "caddy.example.com")
	update("http://wiki.example.com/", "v3")
}
