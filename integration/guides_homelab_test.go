//go:build release

package integration

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestGuidesForExistingHost runs the guides' commands for a user whose home machine already runs Traefik and
// PostgreSQL. The user joins a cluster, converts the compose projects to Stellar's networks, undoes the conversion and
// repeats it. The user then publishes the apps in two ways, splits a project across machines, and removes Stellar.
// After each guide, the app must still show the database row that was stored at the start.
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

// joinWithoutRestart runs steps 2 and 3 of the guide, and checks that joining the cluster restarts no container. The
// tests in packaging/ cover step 1, which installs Stellar and adds the user to the "stellar" group.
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

// convertTooEarlyAndUndo makes a user's mistake: it converts the projects to Stellar's networks (step 5 of the guide)
// before choosing the proxy network's subnet (step 4). It then follows the guide to undo the conversion.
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

// forwardProxyPorts forwards the server's public ports to Traefik on the home machine. It returns the guide's step for
// closing the ports again.
func (h *guideHomelab) forwardProxyPorts() (closePorts tutorialStep) {
	steps := readSection(h.t, "proxy.md", "Keep the proxy at home")
	lanOnly, openPorts, closePorts := steps[0], steps[1], steps[2]
	startPhotos := tutorialStep{script: "cd ~/photos && docker compose up -d\n"}
	h.home.saveProject("photos", photosProject)
	h.home.enter(startPhotos)
	h.follow(openPorts)
	h.internetGets("notes", "first note for "+homelabVisitor+" via 172.16.")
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
