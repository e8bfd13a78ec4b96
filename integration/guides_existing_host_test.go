//go:build release

package integration

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestHomelabGuide runs the guide's commands for a user whose home machine already runs Traefik and
// PostgreSQL. The user types the README's example, undoes it and connects the network again, all without a restart.
// The user then publishes the apps, splits a project across machines, starts a second Traefik, and removes Stellar.
// After each step, the app must still show the database row that was stored at the start.
func TestHomelabGuide(t *testing.T) {
	t.Parallel()
	h := newGuideHomelab(t)
	h.connectWithoutRestart()
	h.forwardProxyPorts()
	h.followDiagnoseGuide()
	h.connectTraefikToDiscovery()
	h.splitByProfiles()
	h.startTraefikOnServer()
	h.removeStellar()
}

// connectWithoutRestart types the README's example and undoes it. It then connects the network as the guide does.
func (h *guideHomelab) connectWithoutRestart() {
	const identity = "{{.Id}} {{.State.StartedAt}} {{json .NetworkSettings}}"
	before := h.homeContainers(identity)
	h.followReadme()
	h.lanGets("notes", "first note for 192.168.1.1 via 172.")

	h.follow(readSection(h.t, homelabGuide, "Undo it")...)
	h.lanGets("notes", "first note for 192.168.1.1 via 172.")
	h.server.refuses(4, "stellar docker connect", "port", "add", "80", "traefik")
	h.server.cli("check", "--all-nodes")

	h.connectProxyNetwork()
	if after := h.homeContainers(identity); after != before {
		h.t.Errorf("the containers are\n%s\nand were\n%s", after, before)
	}
	h.home.enter(tutorialStep{script: "cd ~/notes && git status --porcelain --ignored | diff - <(echo '!! .env')\n"})
}

// connectTraefikToDiscovery types the guide for Traefik's labels, for a Traefik without a file provider.
func (h *guideHomelab) connectTraefikToDiscovery() {
	h.followTraefikGuide(func(settings string) {
		h.home.saveProject("traefik", homeTraefikProject(h.t))
		h.home.addToProject("traefik", settings)
	})
	h.internetGets("notes", "first note for "+homelabVisitor+" via 172.") // The app still sees Traefik's Docker address.
	h.internetGets("photos", "Forbidden")
}

// startTraefikOnServer starts examples/traefik on the server. This Traefik must serve only the apps in the network
// named "public", even though apps in other networks have Traefik labels too.
func (h *guideHomelab) startTraefikOnServer() {
	h.server.types("stellar port rm 80", "stellar port rm 443")
	steps := readGuide(h.t, traefikReadme)
	if err := os.WriteFile(filepath.Join(h.server.home, "offline.yaml"), []byte(offlineTraefikExample(h.server.node)), 0o600); err != nil {
		h.t.Fatal(err)
	}
	steps[0].script = strings.Replace(steps[0].script, "docker compose", "cp ~/offline.yaml compose.yaml && docker compose", 1)
	steps[1].script = strings.Replace(steps[1].script, "nano compose.yaml\n", "", 1)
	h.home.daemon.load(scriptImage(h.t, "docker.io/library/nginx:alpine", "echo wiki >/tmp/index.html; exec httpd -f -h /tmp"))
	h.follow(steps...)
	h.internetGets("wiki", "wiki")
	h.internetGets("notes", "404 page not found")
	h.lanGets("notes", "v2 first note")
}

// removeStellar uninstalls Stellar from both machines, and checks that the apps still work on the home machine. It
// first makes the configuration edits for which the guide gives no commands.
func (h *guideHomelab) removeStellar() {
	h.home.enter(tutorialStep{script: "stellar docker revert --dry-run 2>&1 | grep 'traefik mounts the discovery socket'\n"})
	h.home.startTraefikWithDockerSocket()
	h.home.enter(tutorialStep{script: "stellar docker revert --dry-run 2>&1 | { ! grep warning; }\n"})

	h.home.enter(tutorialStep{script: "cd ~/notes && sed -i 's/^COMPOSE_PROFILES=home$/&,server/' .env\n"})
	h.server.enter(tutorialStep{script: "cd ~/notes\n"})
	uninstall(h.home, h.server, h.home)
	h.lanGets("notes", "v2 first note for 192.168.1.1 via 172.")
	h.lanGets("photos", "photos")
}

// followDiagnoseGuide types the commands of the page on troubleshooting, on the healthy home machine.
func (h *guideHomelab) followDiagnoseGuide() {
	for _, step := range readSection(h.t, "troubleshooting.md", "Find the cause") {
		h.home.enter(step)
	}
	h.home.cli("dns", "query", "--container", "traefik", "photos")
}
