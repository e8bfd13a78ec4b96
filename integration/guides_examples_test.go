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

// TestGuidesForMoreProjects types the guides for the shared proxy, with the real Caddy, and for forwarded ports.
// Its reader has followed the tutorial. At the end the proxy runs without Stellar.
func TestGuidesForMoreProjects(t *testing.T) {
	t.Parallel()
	r, server, home := newGuideReader(t, standIns(t)...)
	terminals := map[string][]*terminal{"on the server": {server}, "at home": {home}, "on both machines": {home, server}}
	tut := readTutorial(t)
	typeSteps(t, append(tut.untilVisit(), tut.addHTTPS...), terminals)
	awaitBlog(server.node, tut.visit.script)

	server.daemon.load(programImage(t, "caddy:2", "caddy", "run", "--config", "/etc/caddy/Caddyfile"))
	for _, u := range []*terminal{home, server} {
		u.daemon.load(scriptImage(t, "docker.io/library/nginx:alpine",
			`mkdir -p /tmp/cgi-bin; printf '#!/bin/sh\necho; echo $REMOTE_ADDR\n' >/tmp/cgi-bin/index.cgi; chmod +x /tmp/cgi-bin/index.cgi; exec httpd -f -p 0.0.0.0:80 -h /tmp`))
	}
	steps := readSection(t, newProxyGuide, "Caddy, by names")
	if len(steps) != 5 {
		t.Fatalf("the proxy's guide has other steps than this test types: %+v", steps)
	}
	start, wiki, startWiki, blog, startBlog := steps[0], steps[1], steps[2], steps[3], steps[4]
	server.enter(readGuide(t, newProxyGuide)[0]) // It removes the forwarded ports.
	start.script = "export CADDY_OPTION=local_certs\n" + start.script
	server.enter(start)
	home.saveProject("wiki", wiki.script)
	home.enter(startWiki)
	home.connectBlog(blog.script)
	home.enter(startBlog)

	proxies := netip.MustParsePrefix("172.16.0.0/12")                                                       // The guide promises that apps see the proxy in this range.
	seesProxy := func(page string) bool { addr, _ := netip.ParseAddr(page); return proxies.Contains(addr) } // no prefix contains an invalid address
	r.awaitSite(server, "wiki", seesProxy)
	r.awaitSite(server, "blog", regexp.MustCompile(`^app db [0-9a-f]{32}$`).MatchString)

	server.cli("check", "--all-nodes")

	r.forwardPorts(server, home)
	r.forwardToDevice(t, server, home)

	server.saveProject("wiki", wiki.script)
	server.enter(startWiki)
	server.enter(tutorialStep{script: "cd ~/proxy\n"})
	uninstall(home, server, server)
	caddy := readSection(t, "guides/uninstall.md", "If you use the example's Caddy")
	if err := os.WriteFile(filepath.Join(server.dir, "Caddyfile"), []byte("{\nlocal_certs\n}\n"+caddy[0].script), 0o644); err != nil {
		t.Fatal(err)
	}
	server.enter(caddy[1])
	r.awaitSite(server, "wiki", seesProxy)
}

// caddyAtHome is a compose file with the real Caddy, which has the service name of Nginx Proxy Manager, and two apps.
const caddyAtHome = composeServer + `
services:
  app:
    image: caddy:2
    ports: ["80:80", "443:443"]
    volumes: ["./Caddyfile:/etc/caddy/Caddyfile:ro"]
  notes: {<<: *server, environment: {WHO: notes}}
  photos: {<<: *server, environment: {WHO: photos}}
`

// TestProxyGuideWithCaddy forwards the server's ports to a Caddy at home, by its container's name. The guide's
// Caddyfile must keep the internet out of the private app, and admit the LAN.
func TestProxyGuideWithCaddy(t *testing.T) {
	t.Parallel()
	h := &guideHomelab{t: t}
	h.reader, h.server, h.home = newGuideReader(t)
	h.home.daemon.load(programImage(t, "docker.io/library/caddy:2", "caddy", "run", "--config", "/etc/caddy/Caddyfile"))
	const publicSite = "{\nlocal_certs\n}\nnotes.example.com {\nreverse_proxy notes:80\n}\n"
	privateSite := readSection(t, proxyGuide, "Caddy and Nginx Proxy Manager")[0].script
	h.home.saveProject("sites", caddyAtHome)
	writeEngineFile(t, filepath.Join(h.home.home, "sites", "Caddyfile"), publicSite+privateSite)
	h.home.enter(tutorialStep{script: "cd ~/sites && docker compose up -d\n"})
	h.lanGets("photos", "photos")

	h.joinMachines()
	h.home.cli("docker", "connect", "sites_default", "--yes")
	forward := readSection(t, proxyGuide, "Forward the ports")
	h.follow(tutorialStep{where: forward[0].where, script: strings.ReplaceAll(forward[0].script, "traefik", "sites-app-1")})
	h.visit(forward[1], "notes", "Forbidden")
	h.lanGets("photos", "photos")
}

// scriptImage is busybox under another name, with a script as its program.
func scriptImage(t testing.TB, name, script string) testx.Image {
	t.Helper()
	img := testx.MustBusybox(t).WithLabels(name, nil)
	img.Args = []string{"sh", "-c", "trap exit TERM; (" + script + ") & wait"}
	return img
}

// connectBlog edits the blog's file as the proxy's guide says, with the lines of its excerpt.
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

// forwardPorts types that guide, and connects to the TCP port from the internet before it is removed.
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
