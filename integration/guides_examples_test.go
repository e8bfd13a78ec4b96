//go:build release

package integration

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx"
)

// TestExampleGuides runs three proxies on one cluster, one after the other: a Caddy that the home had before Stellar, the
// example blog, and examples/proxy on the server. It then types the recipes for forwarded ports. At the end the server's
// proxy runs without Stellar.
func TestExampleGuides(t *testing.T) {
	t.Parallel()
	h := &guideHomelab{t: t}
	h.reader, h.server, h.home = newGuideReader(t, standIns(t)...)
	h.startCaddyAtHome()
	h.joinMachines()
	h.publishCaddyAndUndo()
	h.publishBlogAndUndo()
	h.startProxyExample()
	h.server.cli("check", "--all-nodes")

	h.reader.forwardPorts(h.server, h.home)
	h.reader.forwardToDevice(t, h.server, h.home)
	h.keepProxyWithoutStellar()
}

// caddyAtHome is a compose file with the real Caddy, which has the service name of Nginx Proxy Manager, and two apps.
const caddyAtHome = composeServer + `
services:
  app:
    image: caddy:home
    ports: ["80:80", "443:443"]
    volumes: ["./Caddyfile:/etc/caddy/Caddyfile:ro"]
  notes: {<<: *server, environment: {WHO: notes}}
  photos: {<<: *server, environment: {WHO: photos}}
`

// caddyImage has the real Caddy.
func caddyImage(t *testing.T, name string) testx.Image {
	return programImage(t, name, "caddy", "run", "--config", "/etc/caddy/Caddyfile")
}

// startCaddyAtHome starts a Caddy on plain Docker, with a public site and the private site of the homelab's guide.
func (h *guideHomelab) startCaddyAtHome() {
	h.home.daemon.load(caddyImage(h.t, "docker.io/library/caddy:home"))
	const publicSite = "{\nlocal_certs\n}\nnotes.example.com {\nreverse_proxy notes:80\n}\n"
	privateSite := readSteps(h.t, homelabGuide, "Caddy and Nginx Proxy Manager", 1)[0].script
	h.home.saveProject("sites", caddyAtHome)
	writeEngineFile(h.t, filepath.Join(h.home.home, "sites", "Caddyfile"), publicSite+privateSite)
	h.home.types("cd ~/sites && docker compose up -d")
	h.lanGets("photos", "photos")
}

// publishCaddyAndUndo forwards the server's ports to the Caddy at home, by its container's name. The private site must
// keep the internet out, and admit the LAN. Then the ports and the project are removed.
func (h *guideHomelab) publishCaddyAndUndo() {
	h.home.cli("docker", "connect", "sites_default", "--yes")
	forward := readSection(h.t, homelabGuide, "Forward the ports")
	h.follow(tutorialStep{where: forward[0].where, script: strings.ReplaceAll(forward[0].script, "traefik", "sites-app-1")})
	h.visit(forward[1], "notes", "Forbidden")
	h.lanGets("photos", "photos")

	h.follow(readSection(h.t, homelabGuide, "Undo it")[0])
	h.home.types("docker compose down", "stellar service forget sites")
}

// publishBlogAndUndo types the example blog. Its last steps must leave neither a container nor a forwarded port.
func (h *guideHomelab) publishBlogAndUndo() {
	blog := readBlogExample(h.t)
	h.follow(slices.Concat([]tutorialStep{blog.start}, blog.publish, blog.addHTTPS)...)
	awaitBlog(h.server.node, blog.visit.script)

	h.follow(blog.undo...)
	if left := h.home.docker("ps", "-aq"); left != "" {
		h.t.Errorf("the containers %s are left", left)
	}
	if ports := h.server.cli("port", "ls"); strings.Contains(ports, "/tcp") {
		h.t.Errorf("ports are left:\n%s", ports)
	}
}

// startProxyExample starts examples/proxy on the server with the real Caddy, and adds the wiki and the blog at home.
func (h *guideHomelab) startProxyExample() {
	h.server.daemon.load(caddyImage(h.t, "caddy:2"))
	start := readSteps(h.t, proxyReadme, "Start the proxy", 1)[0]
	start.script = "export CADDY_OPTION=local_certs\n" + start.script
	h.server.enter(start)

	h.home.startExampleWiki()
	steps := readSteps(h.t, proxyReadme, "Add the blog", 2)
	networks, restart := steps[0], steps[1]
	h.home.connectBlog(networks.script)
	h.home.enter(restart)

	h.reader.awaitSite(h.server, "wiki", inDockersRange)
	h.reader.awaitSite(h.server, "blog", regexp.MustCompile(`^app db [0-9a-f]{32}$`).MatchString)
}

// startExampleWiki starts the wiki of examples/proxy. Its page is the address of the proxy.
func (u *terminal) startExampleWiki() {
	u.daemon.load(scriptImage(u.t, "docker.io/library/nginx:alpine",
		`mkdir -p /tmp/cgi-bin; printf '#!/bin/sh\necho; echo $REMOTE_ADDR\n' >/tmp/cgi-bin/index.cgi; chmod +x /tmp/cgi-bin/index.cgi; exec httpd -f -p 0.0.0.0:80 -h /tmp`))
	steps := readSteps(u.t, proxyReadme, "Add a project", 2)
	file, start := steps[0], steps[1]
	u.saveProject("wiki", file.script)
	u.enter(start)
}

// inDockersRange reports whether text is an address of the range in which the apps of examples/proxy must see the proxy.
func inDockersRange(text string) bool {
	addr, err := netip.ParseAddr(text)
	return err == nil && netip.MustParsePrefix("172.16.0.0/12").Contains(addr)
}

// keepProxyWithoutStellar starts the wiki on the server, uninstalls Stellar, and gives Caddy its plain configuration.
func (h *guideHomelab) keepProxyWithoutStellar() {
	h.server.startExampleWiki()
	h.server.types("cd ~/proxy")
	uninstall(h.home, h.server, h.server)
	steps := readSteps(h.t, proxyReadme, "Without Stellar", 2)
	sites, restart := steps[0], steps[1]
	writeEngineFile(h.t, filepath.Join(h.server.dir, "Caddyfile"), "{\nlocal_certs\n}\n"+sites.script)
	h.server.enter(restart)
	h.reader.awaitSite(h.server, "wiki", inDockersRange)
}

// scriptImage is busybox under another name, with a script as its program.
func scriptImage(t testing.TB, name, script string) testx.Image {
	t.Helper()
	img := testx.MustBusybox(t).WithLabels(name, nil)
	img.Args = []string{"sh", "-c", "trap exit TERM; (" + script + ") & wait"}
	return img
}

// connectBlog edits the blog's file as examples/proxy says, with the lines of its excerpt.
func (u *terminal) connectBlog(excerpt string) {
	u.t.Helper()
	file, err := os.ReadFile(filepath.Join(u.home, "blog", "compose.yaml"))
	lines := slices.Collect(strings.Lines(excerpt))
	if err != nil || len(lines) != 5 {
		u.t.Fatalf("cannot apply the excerpt %q: %v", lines, err)
	}
	text := regexp.MustCompile(`(?s)\n  proxy:\n.*?\n\n`).ReplaceAllString(string(file), "\n")
	u.saveProject("blog", strings.NewReplacer("    networks: [front, back]\n", lines[2], "\nnetworks:\n", "\nnetworks:\n"+lines[4]).Replace(text))
}

// awaitSite visits https://NAME.example.com at the server until the page is as expected.
func (r *guideReader) awaitSite(server *terminal, name string, expected func(page string) bool) {
	server.t.Helper()
	server.eventually(name+" answers", func() error {
		out, err := r.lan.Outside.Output("curl", "-fsSk", "--noproxy", "*", "-m", "10", "--connect-to", "::192.0.2.1:", "https://"+name+".example.com/")
		if err == nil && !expected(strings.TrimSpace(out)) {
			return fmt.Errorf("the page is %q", out)
		}
		return err
	})
}

// forwardPorts types the recipe for forwarded ports, and connects to the TCP port from the internet before it is removed.
func (r *guideReader) forwardPorts(server, home *terminal) {
	steps := readSection(home.t, "networks.md", "Forwarded ports")
	game := testx.MustProbe(home.t).WithLabels("docker.io/factoriotools/factorio:stable", nil)
	game.Args = []string{"probe", "respond", "game", "34197"}
	home.daemon.load(game, scriptImage(home.t, "docker.io/gitea/gitea:1", "echo git >/tmp/index.html; exec httpd -f -p 22 -h /tmp"))
	home.saveProject("code", steps[0].script)
	last := len(steps) - 1
	terminals := map[string][]*terminal{"on the server": {server}, "at home": {home}}
	typeSteps(home.t, steps[1:last], terminals)
	server.serves(r.lan.Outside, "192.0.2.1:2222", "git")
	typeSteps(home.t, steps[last:], terminals)
}

// forwardToDevice types the recipe for a LAN device, and reaches the device from the internet.
func (r *guideReader) forwardToDevice(t *testing.T, server, home *terminal) {
	server.background(r.site.newDevice(50), probe, "respond", "device", "5001", "3074")
	server.refuses(4, "stellar service add", "port", "add", "8123", home.name)
	typeSteps(t, readSection(t, "networks.md", "A host or a LAN device"), map[string][]*terminal{"on the server": {server}, "at home": {home}})
	client := r.newVisitor(77)
	client.address = "192.168.1.12" // The device sees the address of its node.
	client.gets("tcp", "192.0.2.1:5001", "device 5001")
	client.gets("udp", "192.0.2.1:3074", "device 3074")
	home.cli("service", "rm", "nas", "--yes")
}
