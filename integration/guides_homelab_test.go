//go:build release

package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const (
	existingHostGuide = "guides/existing-host.md"
	proxyGuide        = "proxy.md"
	newProxyGuide     = "guides/new-proxy.md"
)

// TestGuidesForExistingHost runs the guides' commands for a user whose home machine already runs Traefik and
// PostgreSQL. The user types the README's example, undoes it and connects the network again, all without a restart.
// The user then publishes the apps, splits a project across machines, starts a second Traefik, and removes Stellar.
// After each guide, the app must still show the database row that was stored at the start.
func TestGuidesForExistingHost(t *testing.T) {
	t.Parallel()
	h := newGuideHomelab(t)
	h.connectWithoutRestart()
	h.forwardProxyPorts()
	h.connectTraefikToDiscovery()
	h.splitByProfiles("10.")
	h.startTraefikOnServer()
	h.removeStellar()
}

// TestGuidesInOrder types the seven numbered guides one after the other, on the homelab that the first guide describes.
// So each guide must work with what the earlier guides have left behind.
func TestGuidesInOrder(t *testing.T) {
	t.Parallel()
	h := newGuideHomelab(t)
	h.addFileProvider()
	h.joinMachines()
	h.connectProxyNetwork()
	h.forwardProxyPorts()
	h.restrictNAS()

	laptopSteps := readGuide(t, laptopGuide)
	laptop := h.addLaptop(laptopSteps[1])
	h.follow(laptopSteps[2])
	h.admitDevice(laptop)
	h.addExternalServices()
	h.laptopOpensNAS(laptop)
	h.phoneGets(laptop, "photos", "photos")

	h.useDiscoverySocket()
	h.nameExternalServices()
	h.copyTraefikToServer()
	h.follow(readSection(t, moveTraefikGuide, "3.")...)
	h.internetGets("notes", "first note for "+homelabVisitor+" via 10.")

	h.splitByProfiles("172.") // The app and Traefik are on one machine again.
	h.internetGets("assistant", "assistant")
	for _, private := range []string{"photos", "nas"} {
		h.internetGets(private, "Forbidden")
		h.lanGets(private, private)
	}
	h.bothTraefiksAdmit(laptop)
}

// joinMachines types the second step of the first guide. The tests in packaging/ cover step 1, which installs Stellar.
func (h *guideHomelab) joinMachines() {
	h.follow(readSection(h.t, existingHostGuide, "2. Join the machines")...)
}

func (h *guideHomelab) connectProxyNetwork() {
	h.follow(readSection(h.t, existingHostGuide, "3. Connect a network")...)
	h.follow(readSection(h.t, existingHostGuide, "4. Check")...)
}

// connectWithoutRestart types the README's example and undoes it. It then connects the network as the guide for an
// existing host does.
func (h *guideHomelab) connectWithoutRestart() {
	const identity = "{{.Id}} {{.State.StartedAt}} {{json .NetworkSettings}}"
	before := h.homeContainers(identity)
	h.followReadme()
	h.lanGets("notes", "first note for 192.168.1.1 via 172.")

	h.follow(readSection(h.t, proxyGuide, "Undo it")...)
	h.follow(readSection(h.t, existingHostGuide, "Undo it")...)
	h.lanGets("notes", "first note for 192.168.1.1 via 172.")
	h.server.refuses(4, "stellar docker connect", "port", "add", "80", "traefik")
	h.server.cli("check", "--all-nodes")

	h.connectProxyNetwork()
	if after := h.homeContainers(identity); after != before {
		h.t.Errorf("the containers are\n%s\nand were\n%s", after, before)
	}
	h.home.enter(tutorialStep{script: "cd ~/notes && git status --porcelain --ignored | diff - <(echo '!! .env')\n"})
}

// followReadme types the README's example, from the step after the installation to the visit of the site.
func (h *guideHomelab) followReadme() {
	steps := readSection(h.t, "../README.md", "From your homelab")
	visit := len(steps) - 1
	h.follow(steps[1:visit]...)
	h.visit(steps[visit], "first note for "+homelabVisitor+" via 172.")
}

// visit types a step's curl commands on the internet, until each command's page begins with its prefix. Traefik has
// only its self-signed certificate here, so curl gets the flag -k.
func (h *guideHomelab) visit(step tutorialStep, prefixes ...string) {
	h.t.Helper()
	commands := slices.Collect(strings.Lines(step.script))
	if step.where != "anywhere" || len(commands) != len(prefixes) {
		h.t.Fatalf("the step %+v is not a visit of %d sites", step, len(prefixes))
	}
	for i, command := range commands {
		h.server.eventually(command, func() error {
			page, err := h.reader.lan.Outside.Output("sh", "-c", strings.TrimSpace(command)+" -sSk --noproxy '*' -m 10")
			if err == nil && !strings.HasPrefix(page, prefixes[i]) {
				return fmt.Errorf("the page is %q, want the prefix %q", page, prefixes[i])
			}
			return err
		})
	}
}

// forwardProxyPorts restricts the app photos to the LAN, and forwards the server's public ports to Traefik at home.
func (h *guideHomelab) forwardProxyPorts() {
	restrict, forward := readSection(h.t, proxyGuide, "Restrict private apps"), readSection(h.t, proxyGuide, "Forward the ports")
	labels, restart, openPorts, visit := restrict[0], restrict[1], forward[0], forward[1]
	h.addPhotosLabels(labels.script)
	h.follow(restart, openPorts)
	h.visit(visit, "first note for "+homelabVisitor+" via 172.", "Forbidden")
	h.lanGets("photos", "photos")
}

func (h *guideHomelab) addPhotosLabels(excerpt string) {
	h.home.addToProject("photos", "services:\n  photos:\n    "+strings.ReplaceAll(excerpt, "\n", "\n    "))
}

// restrictNAS adds the guide's middleware to the Traefik router of the NAS, which is in the file provider. Until then,
// the forwarded ports expose the NAS too.
func (h *guideHomelab) restrictNAS() {
	h.internetGets("nas", "nas")
	h.home.addToFile("traefik/dynamic/routers.yaml", readSection(h.t, proxyGuide, "Restrict private apps")[2].script)
	h.internetGets("nas", "Forbidden")
	h.lanGets("nas", "nas")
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

// followTraefikGuide types the guide for Traefik's labels. The function save must write Traefik's compose file, with
// the guide's settings in place of Docker's socket.
func (h *guideHomelab) followTraefikGuide(save func(settings string)) {
	steps := readGuide(h.t, "guides/traefik.md")
	enable, settings, restart := steps[0], steps[1], steps[2]
	h.follow(enable)
	save(strings.ReplaceAll(settings.script, "/run/stellar", filepath.Join(h.home.node.dir, "run")))
	h.follow(restart)
}

// splitByProfiles types the guide for git. Afterwards the app must see Traefik under an address that begins with via.
func (h *guideHomelab) splitByProfiles(via string) {
	steps := readGuide(h.t, "guides/git.md")
	h.home.addToProject("notes", steps[0].script)
	deploy := steps[len(steps)-1]
	h.follow(steps[1 : len(steps)-1]...)
	h.internetGets("notes", "first note for "+homelabVisitor+" via "+via)

	h.home.addToProject("notes", "services: {app: {environment: {RELEASE: 'v2 '}}}")
	h.home.enter(tutorialStep{script: "git commit -am v2\ngit push\n"})
	h.follow(deploy)
	h.internetGets("notes", "v2 first note")
	if names := h.server.docker("ps", "-a", "--filter", "name=notes", "--format", "{{.Names}}"); names != "notes-app-1" {
		h.t.Errorf("the server has the containers %q of the project, want only the app", names)
	}
	if id := h.home.docker("ps", "-aq", "--filter", "name=notes-app"); id != "" {
		h.t.Error("the app is still at home")
	}
	h.server.cli("check", "--all-nodes")
}

// startTraefikOnServer starts a second Traefik on the server. This Traefik must serve only the apps in the network
// named "public", even though apps in other networks have Traefik labels too.
func (h *guideHomelab) startTraefikOnServer() {
	h.follow(readGuide(h.t, newProxyGuide)[0]) // It removes the forwarded ports.
	steps := readSection(h.t, newProxyGuide, "Traefik, by labels")
	if err := os.WriteFile(filepath.Join(h.server.home, "offline.yaml"), []byte(offlineTraefikExample(h.server.dockerBed)), 0o600); err != nil {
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
	h.startTraefikWithDockerSocket()
	h.home.enter(tutorialStep{script: "stellar docker revert --dry-run 2>&1 | { ! grep warning; }\n"})

	h.home.enter(tutorialStep{script: "cd ~/notes && sed -i 's/^COMPOSE_PROFILES=home$/&,server/' .env\n"})
	h.server.enter(tutorialStep{script: "cd ~/notes\n"})
	uninstall(h.home, h.server, h.home)
	h.lanGets("notes", "v2 first note for 192.168.1.1 via 172.")
	h.lanGets("photos", "photos")
}
