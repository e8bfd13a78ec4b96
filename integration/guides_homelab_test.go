//go:build release

package integration

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestGuidesForExistingHost runs the guides' commands for a user whose home machine already runs Traefik and
// PostgreSQL. The user joins a cluster, connects Docker's networks, disconnects them and connects them again, all
// without a restart. The user then publishes the apps in two ways, splits a project across machines, and removes Stellar.
// After each guide, the app must still show the database row that was stored at the start.
func TestGuidesForExistingHost(t *testing.T) {
	t.Parallel()
	h := newGuideHomelab(t)
	h.connectWithoutRestart()
	closePorts := h.forwardProxyPorts()
	h.connectTraefikToDiscovery()
	h.splitByProfiles()
	h.follow(closePorts)
	h.startTraefikOnServer()
	h.removeStellar()
}

const existingHostGuide = "guides/existing-host.md"

// connectWithoutRestart follows the guide for an existing host, undoes it, types the README's example of a forwarded
// port, and follows the guide again. The tests in packaging/ cover step 1, which installs Stellar.
func (h *guideHomelab) connectWithoutRestart() {
	const identity = "{{.Id}} {{.State.StartedAt}} {{json .NetworkSettings}}"
	before := h.homeContainers(identity)
	connect := append(readSection(h.t, existingHostGuide, "3. Connect the networks"), readSection(h.t, existingHostGuide, "4. Check")...)
	h.follow(readSection(h.t, existingHostGuide, "2. Connect the machines")...)
	h.server.refuses(4, "stellar docker connect", "port", "add", "80", "traefik")
	h.follow(connect...)
	h.lanGets("notes", "first note for 192.168.1.1 via 172.")

	h.follow(readSection(h.t, existingHostGuide, "Undo it")...)
	h.lanGets("notes", "first note for 192.168.1.1 via 172.")
	h.server.refuses(4, "stellar docker connect", "port", "add", "80", "traefik")
	h.server.cli("check", "--all-nodes")

	h.forwardAsInReadme()
	h.follow(connect...)
	if after := h.homeContainers(identity); after != before {
		h.t.Errorf("the containers are\n%s\nand were\n%s", after, before)
	}
	h.home.enter(tutorialStep{script: "git status --porcelain --ignored | diff - <(echo '!! .env')\n"})
}

// forwardAsInReadme types the README's example of a forwarded port, and closes the ports again. Each line of the example
// names its machine in a comment.
func (h *guideHomelab) forwardAsInReadme() {
	_, section, _ := strings.Cut(readPage(h.t, "../README.md"), "\n## A port of the server")
	_, rest, _ := strings.Cut(section, "```\n")
	example, _, _ := strings.Cut(rest, "```")
	for line := range strings.Lines(example) {
		_, where, _ := strings.Cut(line, "# ")
		h.follow(tutorialStep{where: strings.TrimSpace(where), script: line})
	}
	h.internetGets("notes", "first note for "+homelabVisitor+" via 172.")
	h.server.cli("port", "rm", "80")
	h.server.cli("port", "rm", "443")
}

// forwardProxyPorts forwards the server's public ports to Traefik on the home machine. It returns the guide's step for
// closing the ports again.
func (h *guideHomelab) forwardProxyPorts() (closePorts tutorialStep) {
	steps := readSection(h.t, "proxy.md", "Keep the proxy at home")
	connect, lanOnly, openPorts, closePorts := steps[0], steps[1], steps[2], steps[3]
	startPhotos := tutorialStep{script: "cd ~/photos && docker compose up -d\n"}
	h.home.saveProject("photos", photosProject)
	h.home.enter(startPhotos)
	h.follow(connect, openPorts)
	h.internetGets("notes", "first note for "+homelabVisitor+" via 172.")
	// Forwarding also exposes the photos app, which is meant only for the LAN.
	h.internetGets("photos", "photos")

	// The guide's access-control labels must restrict the photos app to the LAN again.
	h.home.addToProject("photos", "services:\n  photos:\n    "+strings.ReplaceAll(lanOnly.script, "\n", "\n    "))
	h.home.enter(startPhotos)
	h.internetGets("photos", "Forbidden")
	h.lanGets("photos", "photos")
	return closePorts
}

func (h *guideHomelab) connectTraefikToDiscovery() {
	steps := readSection(h.t, "guides/traefik.md", "An existing Traefik")
	enable, settings, restart := steps[0], steps[1], steps[2]
	h.follow(enable)
	h.home.saveProject("traefik", homeTraefikProject(h.t))
	h.home.addToProject("traefik", strings.ReplaceAll(settings.script, "/run/stellar", filepath.Join(h.home.node.dir, "run")))
	h.home.enter(restart)
	h.internetGets("notes", "first note for "+homelabVisitor+" via 172.") // The app still sees Traefik's Docker address.
	h.internetGets("photos", "Forbidden")
}

func (h *guideHomelab) splitByProfiles() {
	steps := readGuide(h.t, "guides/git.md")
	h.home.addToProject("notes", steps[0].script)
	deploy := steps[len(steps)-1]
	h.follow(steps[1 : len(steps)-1]...)
	h.internetGets("notes", "first note for "+homelabVisitor+" via 10.")

	h.home.addToProject("notes", "services: {app: {environment: {RELEASE: 'v2 '}}}")
	h.home.enter(tutorialStep{script: "git commit -am v2\ngit push\n"})
	h.follow(deploy)
	h.internetGets("notes", "v2 first note")
	if names := h.server.docker("ps", "-a", "--format", "{{.Names}}"); names != "notes-app-1" {
		h.t.Errorf("the server has the containers %q, want only the app", names)
	}
	if id := h.home.docker("ps", "-aq", "--filter", "name=notes-app"); id != "" {
		h.t.Error("the app is still at home")
	}
	h.server.cli("check", "--all-nodes")
}

// startTraefikOnServer starts a second Traefik on the server. This Traefik must serve only the apps in the network
// named "public", even though apps in other networks have Traefik labels too.
func (h *guideHomelab) startTraefikOnServer() {
	steps := readSection(h.t, "guides/traefik.md", "A new Traefik on the server")
	if err := os.WriteFile(filepath.Join(h.server.home, "offline.yaml"), []byte(offlineTraefikExample(h.server.dockerBed)), 0o600); err != nil {
		h.t.Fatal(err)
	}
	steps[0].script = strings.Replace(steps[0].script, "sudo docker", "cp ~/offline.yaml compose.yaml && sudo docker", 1)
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
	h.startTraefikWithDockerSocket()
	h.home.enter(tutorialStep{script: "stellar docker revert --dry-run 2>&1 | { ! grep warning; }\n"})

	h.home.enter(tutorialStep{script: "cd ~/notes && sed -i 's/^COMPOSE_PROFILES=home$/&,server/' .env\n"})
	h.server.enter(tutorialStep{script: "cd ~/notes\n"})
	uninstall(h.home, h.server, h.home)
	h.lanGets("notes", "v2 first note for 192.168.1.1 via 172.")
	h.lanGets("photos", "photos")
}
