//go:build release

package integration

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestGuidesForExistingHost types the guides for a user whose home already runs Traefik and PostgreSQL. The user joins
// a cluster, undoes and repeats the conversion, publishes the apps in two ways, splits a project, and removes Stellar.
// After each guide, the app must show the row that PostgreSQL stored before Stellar was there.
func TestGuidesForExistingHost(t *testing.T) {
	t.Parallel()
	h := newGuideHomelab(t)
	h.joinWithoutRestart()
	h.convertTooEarlyAndUndo()
	h.convert()
	closePorts := h.forwardProxyPorts()
	h.connectTraefikToDiscovery()
	h.splitByProfiles()
	h.follow(closePorts)
	h.startTraefikOnServer()
	h.removeStellar()
}

const existingHostGuide = "guides/existing-host.md"

// joinWithoutRestart leaves out the guide's first step. The tests of packaging install the package and join its group.
func (h *guideHomelab) joinWithoutRestart() {
	before := h.homeContainers("{{.Id}} {{.State.StartedAt}}")
	h.follow(readSection(h.t, existingHostGuide, "2. Connect the machines")...)
	h.follow(readSection(h.t, existingHostGuide, "3. See what would restart")...)
	if after := h.homeContainers("{{.Id}} {{.State.StartedAt}}"); after != before {
		h.t.Errorf("containers have restarted before the conversion:\n%s\nwere\n%s", after, before)
	}
	h.home.enter(tutorialStep{script: "stellar compose up -d --dry-run 2>&1 | grep 'type this on a server'\n"})
	h.server.refuses(4, "stellar compose up -d", "port", "add", "80", "traefik")
}

// convertTooEarlyAndUndo skips step 4, and then follows the guide's advice for that mistake.
func (h *guideHomelab) convertTooEarlyAndUndo() {
	const gateways = "{{.Id}} {{range .NetworkSettings.Networks}}{{.Gateway}} {{end}}"
	before := h.homeContainers(gateways)
	h.follow(readSection(h.t, existingHostGuide, "5. Convert the projects")...)
	h.lanGets("notes", "first note for 192.168.1.1 via 10.")
	h.server.refuses(7, "belongs to project", "network", "create", "proxy", "--docker", "--subnet", "172.16.0.0/18")

	h.follow(readSection(h.t, existingHostGuide, "Undo it")...)
	if after := h.homeContainers(gateways); after != before {
		h.t.Errorf("after the undo, the containers and their gateways are\n%s\nwant\n%s", after, before)
	}
	h.lanGets("notes", "first note for 192.168.1.1 via 172.")
	h.server.cli("network", "rm", "proxy")
}

func (h *guideHomelab) convert() {
	h.follow(readSection(h.t, existingHostGuide, "4. Check settings")...)
	h.follow(readSection(h.t, existingHostGuide, "5. Convert the projects")...)
	h.lanGets("notes", "first note for 192.168.1.1 via 172.16.")
	h.home.enter(tutorialStep{script: "git status --porcelain --ignored | diff - <(echo '!! .env')\n"})
}

// forwardProxyPorts shows that a private app becomes public unless it has the guide's labels. It returns the step that
// closes the ports.
func (h *guideHomelab) forwardProxyPorts() (closePorts tutorialStep) {
	steps := readSection(h.t, "proxy.md", "Keep the proxy at home")
	lanOnly, openPorts, closePorts := steps[0], steps[1], steps[2]
	startPhotos := tutorialStep{script: "cd ~/photos && docker compose up -d\n"}
	h.home.saveProject("photos", photosProject)
	h.home.enter(startPhotos)
	h.follow(openPorts)
	h.internetGets("notes", "first note for "+homelabVisitor+" via 172.16.")
	h.internetGets("photos", "photos")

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
	h.internetGets("notes", "first note for "+homelabVisitor)
	h.internetGets("photos", "Forbidden")
}

func (h *guideHomelab) splitByProfiles() {
	steps := readGuide(h.t, "guides/git.md")
	h.home.addToProject("notes", steps[0].script)
	deploy := steps[len(steps)-1]
	h.follow(steps[1 : len(steps)-1]...)
	h.internetGets("notes", "first note for "+homelabVisitor+" via 172.16.")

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

// startTraefikOnServer shows that the server's Traefik publishes the network public, and not the labelled apps of the LAN.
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

// removeStellar makes the edits that the guide describes in words, and keeps the project at home.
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
