//go:build release

package integration

import (
	"errors"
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
// Its reader has typed `docker compose up -d` on the server before the tutorial said so.
// At the end the proxy runs without Stellar.
func TestGuidesForMoreProjects(t *testing.T) {
	t.Parallel()
	r, server, home := newGuideReader(t)
	terminals := map[string][]*terminal{"on the server": {server}, "at home": {home}, "on both machines": {home, server}}
	tutorial, visit := readTutorial(t)
	typeSteps(t, tutorial[:visit-1], terminals)
	server.enter(tutorialStep{script: "sudo docker compose up -d\nsudo stellar compose down app db\n"})
	server.enter(tutorial[visit-1])
	if names := server.docker("ps", "-a", "--format", "{{.Names}}"); names != "blog-proxy-1" {
		t.Errorf("after the tutorial's remedy the server has %s", names)
	}
	awaitBlog(server.machine, tutorial[visit].script)

	server.daemon.load(programImage(t, "caddy:2", "caddy", "run", "--config", "/etc/caddy/Caddyfile"))
	for _, u := range []*terminal{home, server} {
		u.daemon.load(scriptImage(t, "docker.io/library/nginx:alpine",
			`mkdir -p /tmp/cgi-bin; printf '#!/bin/sh\necho; echo $REMOTE_ADDR\n' >/tmp/cgi-bin/index.cgi; chmod +x /tmp/cgi-bin/index.cgi; exec httpd -f -p 0.0.0.0:80 -h /tmp`))
	}
	steps := readSection(t, "proxy.md", "Run the proxy on the server, by names")
	if len(steps) != 6 {
		t.Fatalf("the proxy's guide has other steps than this test types: %+v", steps)
	}
	removeOwnProxy, start, wiki, startWiki, blog, startBlog := steps[0], steps[1], steps[2], steps[3], steps[4], steps[5]
	trusted := readSection(t, "proxy.md", "Trusted proxies")[0]
	server.enter(removeOwnProxy)
	start.script = "export CADDY_OPTION=local_certs\n" + start.script
	server.enter(start)
	home.saveProject("wiki", wiki.script)
	home.enter(startWiki)
	home.connectBlog(blog.script)
	home.enter(startBlog)
	home.enter(tutorialStep{script: "sudo docker compose up -d\n"})

	proxies := netip.MustParsePrefix(regexp.MustCompile(`[\d.]+/\d+`).FindString(trusted.script))
	seesProxy := func(page string) bool { addr, _ := netip.ParseAddr(page); return proxies.Contains(addr) } // no prefix contains an invalid address
	r.awaitSite(server, "wiki", seesProxy)
	r.awaitSite(server, "blog", regexp.MustCompile(`^app db [0-9a-f]{32}$`).MatchString)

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

// scriptImage is busybox under another name, with a script as its program.
func scriptImage(t testing.TB, name, script string) testx.Image {
	t.Helper()
	img := testx.MustBusybox(t).WithLabels(name, nil)
	img.Args = []string{"sh", "-c", "trap exit TERM; (" + script + ") & wait"}
	return img
}

// saveProject writes compose.yaml in a directory of the user's home.
func (u *terminal) saveProject(name, text string) {
	u.t.Helper()
	dir := filepath.Join(u.home, name)
	if err := errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, "compose.yaml"), []byte(text), 0o644)); err != nil {
		u.t.Fatal(err)
	}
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
	steps := readSection(home.t, "forwarded-ports.md", "Add a port")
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
	typeSteps(t, readSection(t, "forwarded-ports.md", "A host or a LAN device"), map[string][]*terminal{"on the server": {server}, "at home": {home}})
	client := r.newVisitor(77)
	client.address = "192.168.1.12" // The device sees the address of its node.
	client.gets("tcp", "192.0.2.1:5001", "device 5001")
	client.gets("udp", "192.0.2.1:3074", "device 3074")
	home.cli("service", "rm", "nas", "--yes")
}
