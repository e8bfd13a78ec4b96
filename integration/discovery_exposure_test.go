//go:build release

package integration

import (
	"errors"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// loginLabel defines the middleware sso.
const loginLabel = `traefik.http.middlewares.sso.basicauth.users: "me:{SHA}` + passwordHash + `"`

// appsWithLogin has a public app, whose path /admin needs a login that a container of another network defines. The app
// diary shares the proxy's network, and has no route.
var appsWithLogin = composeServer + `name: apps
networks: {proxy_net: {external: true}}
services:
  diary: {<<: *server, container_name: diary, environment: {WHO: private}, networks: [proxy_net], restart: always}
  vault:
    <<: *server
    container_name: vault
    command: [sh, -c, "echo vault >/tmp/index.html; echo private >/tmp/admin; exec httpd -f -vv -p 0.0.0.0:80 -h /tmp"]
    networks: [proxy_net]
    expose: [80]
    restart: always
    labels:
      traefik.enable: "true"
      traefik.http.routers.vault.rule: Host("vault.test")
      traefik.http.routers.admin.rule: Host("vault.test") && PathPrefix("/admin")
      traefik.http.routers.admin.middlewares: sso
`

// appForLAN has an app with labels for a Traefik in the LAN.
const appForLAN = composeServer + `name: photos
networks: {proxy_net: {external: true}}
services:
  app:
    <<: *server
    container_name: photos
    environment: {WHO: photos}
    networks: [proxy_net]
    expose: [80]
    restart: always
    labels: {traefik.enable: "true", traefik.http.routers.photos.rule: 'Host("photos.lan")'}
`

const (
	publicURL = "http://vault.test/"
	adminURL  = "http://vault.test/admin"
	photosURL = "http://photos.lan/"
)

// says runs a shell script in a directory. It checks the exit code, and that the output has all the texts.
func (b *node) says(dir, script string, code int, texts ...string) (output string) {
	b.t.Helper()
	r := b.outputAgreeing(b.command(dir, "sh", "-c", "PATH="+filepath.Dir(binary)+":$PATH; "+script))
	output = r.stdout + r.stderr
	b.t.Logf("%s\n%s", script, output)
	if r.code != code {
		b.t.Fatalf("%s exits with %d, want %d", script, r.code, code)
	}
	for _, text := range texts {
		if !strings.Contains(output, text) {
			b.t.Errorf("%s does not say %q", script, text)
		}
	}
	return output
}

// declined returns a script that runs the command on a terminal, and answers its question with no.
func declined(command string) string { return "echo n | script -qec '" + command + "' /dev/null" }

// exposedApps has Traefik and appsWithLogin on the server, and appForLAN at home.
type exposedApps struct {
	*discoveryPair
	apps, photos *composeDir
}

// TestDiscoveryOpensNothingUnannounced takes real Traefik through joining the cluster, the switch to the discovery
// socket, a stopped agent and outages. A private page may open only after a command has announced that.
func TestDiscoveryOpensNothingUnannounced(t *testing.T) {
	t.Parallel()
	b := newExposedApps(t)
	b.server.says(b.apps.path, "stellar docker connect proxy_net", 0)
	b.runTraefik(b.server.daemon.socket())
	b.keepsLogin()
	b.switchesToDiscovery()
	b.announcesPhotos()
	b.restartsWithoutAgent()
	b.swapsAddressesWithoutAgent()
	b.survivesOutages()
}

func newExposedApps(t *testing.T) exposedApps {
	b := exposedApps{discoveryPair: newDiscoveryPair(t)}
	b.network = "proxy-net"
	b.apps, b.photos = b.server.project("apps", appsWithLogin), b.home.project("photos", appForLAN)
	b.server.docker("network", "create", "proxy_net")
	b.home.docker("network", "create", "proxy_net")
	const login = `services: {login: {<<: *server, container_name: gatekeeper, expose: [80], labels: {traefik.enable: "true", ` + loginLabel + `}}}`
	for _, project := range []*composeDir{b.apps, b.photos, b.server.project("login", composeServer+login)} {
		project.plain("up", "-d")
	}
	return b
}

func (b exposedApps) runTraefik(socket string) {
	args := strings.Fields("run -d --name traefik --restart always --stop-signal SIGKILL --network proxy_net -p 80:80")
	for _, mount := range append(traefikMounts(b.t), filepath.Dir(socket)+":/sock:ro") {
		args = append(args, "-v", mount)
	}
	b.server.docker(append(args, testx.BusyboxName, traefikEntryPoint, "--global.checknewversion=false", "--entrypoints.web.address=:80",
		"--providers.docker.endpoint=unix:///sock/"+filepath.Base(socket), "--providers.docker.exposedbydefault=false",
		"--providers.providersthrottleduration=10ms", "--serverstransport.forwardingtimeouts.dialtimeout=2s")...)
}

// visitVault returns the answers for the public page and for /admin. A private page fails the test immediately.
func (b exposedApps) visitVault() []string {
	b.t.Helper()
	public, admin := b.visit(publicURL), b.visit(adminURL)
	if public == "private" || admin == "private" {
		b.t.Fatalf("the internet gets a private page: / answers %q, and /admin answers %q", public, admin)
	}
	return []string{public, admin}
}

func (b exposedApps) keepsLogin() {
	b.t.Helper()
	b.server.eventually("the app answers, and /admin needs a login", func() error { return sameNames(b.visitVault(), "vault", "401 Unauthorized") })
}

// switchesToDiscovery first ignores the finding, to prove that /admin then refuses, and then applies the printed fix.
func (b exposedApps) switchesToDiscovery() {
	const (
		finding = "the router admin of vault on node a uses the middleware sso of gatekeeper on node a"
		fix     = "copy the labels traefik.http.middlewares.sso.* from gatekeeper on node a to vault"
	)
	b.server.says("/", "stellar network set proxy-net --discovery", 0, "routes and middlewares:\n  gatekeeper on a (running)\n", finding, fix)
	b.server.says("/", "! stellar check -o json", 0, `"middleware-missing"`, `"error"`, finding, fix)
	b.keepsLogin()
	b.server.docker("rm", "-f", "traefik")
	b.runTraefik(b.server.discoverySocket(b.network))
	b.serves(adminURL, "403 Forbidden")

	b.apps.write("compose.yaml", appsWithLogin+"      "+loginLabel+"\n")
	b.apps.plain("up", "-d")
	b.serves(adminURL, "401 Unauthorized")
	b.keepsLogin()
	if out := b.server.checkOutput(); strings.Contains(out, "middleware") {
		b.t.Errorf("the finding remains after its fix: %s", out)
	}
	// The app's log must show the address that the proxy's name resolves to.
	proxy := b.server.docker("inspect", "--format", "{{.NetworkSettings.Networks.proxy_net.IPAddress}}", "traefik")
	b.server.says("/", "docker exec vault nslookup -type=a traefik.", 0, proxy+"\n")
	b.server.says("/", "docker logs --tail 1 vault", 0, proxy+":")
	b.server.says("/", "docker -H unix://"+b.server.discoverySocket(b.network)+" network ls", 0, "proxy_net", "proxy-net")
}

// announcesPhotos tries each command that would publish the app at home, and lets only the last command proceed.
func (b exposedApps) announcesPhotos() {
	b.home.docker("create", "--name", "sidecar", "--network", "container:photos", testx.BusyboxName, "true")
	const announcement = "make them public: photos, sidecar."
	for _, command := range []string{"stellar docker connect proxy_net", "stellar compose up -d"} {
		b.home.says(b.photos.path, command+" --dry-run", 0, announcement)
		b.home.says(b.photos.path, declined(command), 1, announcement, "show these containers to the proxies of proxy-net?")
	}
	b.home.says("/", "stellar docker ls | grep 'proxy_net *plain'", 0)
	b.answers(photosURL, noRoute)
	b.home.says(b.photos.path, "stellar compose up -d", 0, announcement)
	b.serves(photosURL, "photos")
	if r := b.photos.compose("up", "-d"); strings.Contains(r.stderr, "discovery") {
		b.t.Errorf("a second up announces the containers again: %v", r)
	}
	b.keepsLogin()
}

// restartsWithoutAgent restarts the public app twice while the agent does not run. Traefik must reach the app by its old
// route and by name.
func (b exposedApps) restartsWithoutAgent() {
	b.server.says("/", "docker stop vault diary && docker start vault && docker start diary", 0) // The app gets the lowest free address.
	b.keepsLogin()
	_ = b.server.stopAgent(syscall.SIGTERM) // The error only reports the signal.
	for range 2 {
		b.server.docker("restart", "vault")
		b.keepsLogin()
		b.server.says("/", "docker exec traefik wget -q -O - http://vault/", 0, "vault")
	}
	b.underLoad(map[string]string{publicURL: "vault"}, func() {
		b.server.startAgent()
		b.server.awaitReady()
	})
}

// swapsAddressesWithoutAgent gives the public app's Docker address to the private app while the agent does not run.
func (b exposedApps) swapsAddressesWithoutAgent() {
	addressOf := func(name string) string {
		return b.server.docker("inspect", "--format", "{{.NetworkSettings.Networks.proxy_net.IPAddress}}", name)
	}
	for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		b.server.says("/", "docker stop vault diary && docker start vault && docker start diary", 0)
		b.keepsLogin()
		public := addressOf("vault")
		_ = b.server.stopAgent(signal) // The error only reports the signal.
		b.answers(publicURL, "vault")
		b.server.says("/", "docker stop vault diary && docker start diary && docker start vault", 0)
		if got := addressOf("diary"); got != public {
			b.t.Fatalf("the private app has the address %s, want %s", got, public)
		}
		for range 3 {
			b.visitVault()
		}
		b.server.startAgent()
		b.keepsLogin()
	}
}

func (b exposedApps) survivesOutages() {
	marks := func(want ...string) {
		b.server.eventually("the socket marks the unreachable containers", func() error {
			out, err := b.at(b.server, "ps", "--filter", "label=stellar.io/unreachable=true", "--format", "{{.Names}}")
			return errors.Join(err, sameNames(strings.Fields(out), want...))
		})
	}
	b.home.powerOff()
	marks("photos")
	b.keepsLogin()
	b.server.powerOff()
	b.server.powerOnWithDocker(true)
	b.keepsLogin()
	b.home.powerOnWithDocker(true)
	marks()
	b.serves(photosURL, "photos")
}
