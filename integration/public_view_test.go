//go:build release

package integration

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/traefiktest"
)

// homeTraefikFile is a static configuration with a default rule, and with an entry point that only the LAN is to use.
// Traefik exposes containers by default.
const homeTraefikFile = `
global: {checkNewVersion: false}
api: {insecure: true}
entryPoints:
  web: {address: ":80"}
  lan: {address: ":8000"}
providers:
  providersThrottleDuration: 10ms
  docker:
    endpoint: unix:///docker.sock
    defaultRule: Host("{{ normalize .Name }}.example.com")
`

// homeApps are the apps behind homeTraefikFile. Each answers with its name.
const homeApps = composeServer + `name: apps
networks: {default: {name: proxy, external: true}}
services:
  nas: {<<: *server, environment: {WHO: nas}, expose: [80]}
  hidden: {<<: *server, environment: {WHO: hidden}, expose: [80], labels: {traefik.enable: "false"}}
  printer:
    <<: *server
    environment: {WHO: printer}
    expose: [80]
    labels: {traefik.http.routers.printer.rule: Host("printer.example.com"), traefik.http.routers.printer.entrypoints: lan}
  photos:
    <<: *server
    environment: {WHO: photos}
    expose: [80]
    labels:
      traefik.http.routers.photos.rule: Host("photos.example.com")
      traefik.http.routers.photos.middlewares: lan-only
      traefik.http.middlewares.lan-only.ipallowlist.sourcerange: 192.168.1.0/24
`

// publicView compares `stellar port ls --public` with what real Traefiks serve to the internet.
type publicView struct{ *discoveryPair }

// TestPublicView forwards a port to a Traefik at home that reads Docker's socket, and runs a second Traefik on the server
// that reads a discovery socket. Both nodes must list the same ports and host names, and admit what they cannot see.
func TestPublicView(t *testing.T) {
	t.Parallel()
	b := publicView{newDiscoveryPair(t)}
	b.startHomeTraefik()
	b.lists()
	b.asksBeforeForwarding()
	b.followsExternalServices()

	b.home.docker(routedApp("wiki")...)
	b.startTraefik()
	b.server.docker("run", "-d", "--name", "plain", "--stop-signal", "SIGKILL", "-p", "9000:80", "-p", "127.0.0.1:9001:80", testx.BusyboxName, "sleep", "1d")
	b.server.says("/", "stellar port add 2222 nas:80 --allow-from 203.0.113.7", 0, "opens nas:80 to 203.0.113.7/32.")
	b.server.cli("port", "add", "private:2223", "nas:80")
	b.server.cli("port", "add", "2224", "nas:80", "--allow-from", "private")
	const homeHosts = " nas-apps.example.com[] photos.example.com[lan-only]"
	b.lists(
		"80/tcp published traefik-traefik-1:80 on a *[redirect-web-to-websecure]", "443/tcp published traefik-traefik-1:443 on a wiki.example.com[]",
		"2222/tcp forwarded nas:80 on b 203.0.113.7/32", "7000/tcp published traefik-traefik-1:7000 on a",
		"8080/tcp forwarded edge:80 on b"+homeHosts+" wiki.example.com[]", "9000/tcp published plain:80 on a",
	)
	b.home.publicListHasRoutersOf("edge")
	b.server.publicListHasRoutersOf("traefik-traefik-1")
	b.serves("https://wiki.example.com/", "wiki")
	b.serves("http://wiki.example.com:7000/", noRoute) // The example makes 443 the only default entry point.
	b.server.says("/", "stellar port ls --public", 0, "with the discovery of public", "no public address is known: b.", "Stellar cannot see firewalls")
	b.server.says("/", "stellar network set public --discovery", 0, "wiki.example.com   none")
	b.admitsSilentNodes()
}

func (b publicView) startHomeTraefik() {
	file := filepath.Join(b.t.TempDir(), "traefik.yml")
	if err := os.WriteFile(file, []byte(homeTraefikFile), 0o600); err != nil {
		b.t.Fatal(err)
	}
	b.home.docker("network", "create", "proxy")
	args := strings.Fields("run -d --name edge --stop-signal SIGKILL --network proxy -p 80:80 -l traefik.enable=false")
	for _, mount := range append(traefikMounts(b.t), b.home.daemon.socket()+":/docker.sock:ro", file+":/etc/traefik/traefik.yml:ro") {
		args = append(args, "-v", mount)
	}
	// Traefik is not the container's first process, and ignores its flags because it has a file.
	b.home.docker(append(args, testx.BusyboxName, "sh", "-c", traefikEntryPoint+" --providers.docker.exposedbydefault=false; sleep 1")...)
	b.home.project("apps", homeApps).plain("up", "-d")
	b.home.cli("docker", "connect", "proxy", "--yes")
}

// awaitTraefikBehind waits until the server knows a port's target, and the target's entry point has executed Traefik.
func (b publicView) awaitTraefikBehind(port, target string) {
	b.t.Helper()
	b.server.eventually("the preview of the port names Traefik", func() error {
		r := b.server.output(b.server.command("/", binary, "port", "add", port, target, "--masquerade", "--dry-run"))
		if r.code != 0 || !strings.Contains(r.String(), "Traefik in") {
			return fmt.Errorf("got %v", r)
		}
		return nil
	})
}

func (b publicView) asksBeforeForwarding() {
	const add, question = "stellar port add 8080 edge:80", "Really forward port 8080/tcp to edge?"
	notice := []string{"opens edge:80 to everyone on the internet", "nas-apps.example.com   none", "photos.example.com     lan-only", "add later become public too"}
	b.awaitTraefikBehind("8080", "edge:80")
	b.server.awaitOutput("2222", "port", "add", "2222", "nas:80", "--dry-run")
	b.server.says("/", add+" --dry-run", 0, notice...)
	b.server.says("/", declined(add), 1, append(notice, question, "nothing was changed")...)
	b.lists()
	for _, script := range []string{strings.Replace(declined(add), "echo n", "echo y", 1), declined(add + " --yes"), add} {
		b.server.says("/", script+" && stellar port rm 8080", 0, notice...)
	}
	b.server.cli("port", "add", "8080", "edge:80", "--yes")
	b.server.cli("port", "add", "8080", "edge:80") // A repetition changes nothing, and needs no confirmation.
	b.lists("8080/tcp forwarded edge:80 on b nas-apps.example.com[] photos.example.com[lan-only]")
	for host, want := range map[string]string{"nas-apps": "nas", "photos": "403 Forbidden", "printer": noRoute, "hidden-apps": noRoute} {
		b.serves("http://"+host+".example.com:8080/", want)
	}
}

// followsExternalServices forwards ports to a LAN device and to a Traefik in host mode, and removes the ports again.
func (b publicView) followsExternalServices() {
	args := strings.Fields("run -d --name hosted --stop-signal SIGKILL --network host -l traefik.enable=false -v " + b.home.daemon.socket() + ":/docker.sock:ro")
	for _, mount := range traefikMounts(b.t) {
		args = append(args, "-v", mount)
	}
	for _, variable := range traefiktest.Variables("--global.checknewversion=false", "--entrypoints.lan.address=:8123", "--providers.docker.endpoint=unix:///docker.sock") {
		args = append(args, "-e", variable)
	}
	b.home.docker(append(args, testx.BusyboxName, traefikEntryPoint, traefiktest.DefaultCommand)...)
	b.home.cli("service", "add", "hostproxy", "host", "--network", "proxy", "--port", "8123", "--yes")
	b.home.cli("service", "add", "disk", "192.168.1.50", "--network", "proxy", "--port", "5001", "--yes")
	b.awaitTraefikBehind("8123", "hostproxy")
	b.server.awaitOutput("5001", "port", "add", "5001", "disk", "--masquerade", "--dry-run")
	b.server.says("/", "stellar port add 8123 hostproxy --masquerade", 0, "Traefik in hostproxy on b", "printer.example.com")
	b.server.says("/", "stellar port add 5002 disk --masquerade", 0, "opens disk:5002 (the LAN device 192.168.1.50)")
	b.serves("http://printer.example.com:8123/", "printer")
	b.home.says("/", "stellar port ls --public", 0, "192.168.1.50", "HIDES-VISITORS", "disk does not list the port", "printer.example.com")
	b.server.cli("port", "rm", "8123")
	b.server.cli("port", "rm", "5002")
	b.home.docker("rm", "-f", "hosted")
}

// admitsSilentNodes stops each agent in turn. The ports keep working, so the other node must still list what it knows.
func (b publicView) admitsSilentNodes() {
	_ = b.home.stopAgent(syscall.SIGTERM) // The error only reports the signal.
	b.server.says("/", "stellar port ls --public", 0, "8080/tcp", "INCOMPLETE", "the agent of node b does not answer")
	b.server.says("/", "stellar port ls --public -o json", 0, `"complete": false`)
	b.server.says("/", declined("stellar port add 8081 edge:80"), 1, "the host names that edge may serve are unknown", "Really")
	b.home.startAgent()
	b.home.awaitReady()
	b.home.awaitOutput(`"complete": true`, "port", "ls", "--public", "-o", "json")
	_ = b.server.stopAgent(syscall.SIGTERM)
	b.home.says("/", "stellar port ls --public", 0, "192.0.2.1   8080/tcp", "photos.example.com", "INCOMPLETE", "the agent of node a does not answer")
}

// lists waits until both nodes print the same complete view, with exactly these ports at the server's address.
func (b publicView) lists(want ...string) {
	b.t.Helper()
	b.server.eventually("both nodes list the public ports", func() error {
		onServer, serverErr := b.server.run("port", "ls", "--public", "-o", "json")
		atHome, homeErr := b.home.run("port", "ls", "--public", "-o", "json")
		var view api.PublicView
		if err := errors.Join(serverErr, homeErr, json.Unmarshal([]byte(onServer), &view)); err != nil {
			return err
		}
		if onServer != atHome || len(view.Gaps) > 0 {
			return fmt.Errorf("on the server:\n%s\nat home:\n%s", onServer, atHome)
		}
		var got []string
		for _, port := range view.Items {
			got = append(got, publicLine(port))
			if fmt.Sprint(port.Addresses) != "[192.0.2.1]" {
				return fmt.Errorf("port %s is open at %s", port.Listen(), port.Addresses)
			}
		}
		if !slices.Equal(got, want) {
			return fmt.Errorf("got %q, want %q", got, want)
		}
		return nil
	})
}

func publicLine(port api.PublicPort) string {
	line := strings.TrimSpace(fmt.Sprintf("%s %s %s on %s %s", port.Listen(), port.Kind, port.Destination(), port.TargetNode, port.AllowFrom))
	if port.Proxy != nil {
		for _, route := range port.Proxy.Routes {
			line += fmt.Sprintf(" %s%v", route.Host, route.Middlewares)
		}
	}
	return line
}
