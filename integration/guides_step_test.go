package integration

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/testx"
)

const (
	existingHostGuide = "guides/existing-host.md"
	proxyGuide        = "proxy.md"
	gitGuide          = "guides/git.md"
	newProxyGuide     = "guides/new-proxy.md"
)

// joinMachines types the second step of the first guide. The tests in packaging/ cover step 1, which installs Stellar.
func (h *guideHomelab) joinMachines() {
	h.follow(readSection(h.t, existingHostGuide, "2. Join the machines")...)
}

func (h *guideHomelab) connectProxyNetwork() {
	h.follow(readSection(h.t, existingHostGuide, "3. Connect a network")...)
	h.follow(readSection(h.t, existingHostGuide, "4. Check")...)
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
	h.home.publicListHasRoutersOf("traefik")
	const preview = "stellar port add 8443 traefik:443 --dry-run"
	if r := h.server.output(h.server.command("/", binary, strings.Fields(preview)[1:]...)); r.code != 0 || !strings.Contains(r.String(), "nas@file") {
		h.t.Errorf("%s does not show the router of the NAS: %v", preview, r)
	}
	h.home.addToFile("traefik/dynamic/routers.yaml", readSection(h.t, proxyGuide, "Restrict private apps")[2].script)
	h.internetGets("nas", "Forbidden")
	h.lanGets("nas", "nas")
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
	untilMove, _, _ := strings.Cut(readPage(h.t, gitGuide), "\n## Move another service") // TestGitGuideMovesVolume types the rest.
	steps := parseSteps(h.t, untilMove)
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

const (
	laptopGuide = "guides/laptop.md"
	// guidePhone is the phone's address in the guide's example.
	guidePhone = "10.64.0.2"
)

// addLaptop types the step that adds the laptop, and connects the laptop from the internet.
func (h *guideHomelab) addLaptop(step tutorialStep) *laptop {
	h.follow(step)
	return h.connectDevice("wg.conf")
}

// connectDevice starts a WireGuard client on the internet, with a configuration file from the server's home directory.
func (h *guideHomelab) connectDevice(file string) *laptop {
	config := h.server.output(h.server.command(h.server.home, "cat", file)).stdout
	host := testx.NewNetNS(h.t)
	h.reader.connect(host, "eth0", 30)
	return newLaptop(h.t, host, config)
}

// admitDevice adds the device's address to the middleware, as the guide's third step does, and opens the private app.
func (h *guideHomelab) admitDevice(device *laptop) {
	steps := readSection(h.t, laptopGuide, "3.")
	labels, restart := steps[0], steps[1]
	h.addPhotosLabels(strings.ReplaceAll(labels.script, guidePhone, device.addr))
	h.follow(restart)
	h.phoneGets(device, "photos", "photos")
}

// phoneGets resolves SITE.example.com with the phone's DNS server, and requests the page there until it begins with prefix.
func (h *guideHomelab) phoneGets(phone *laptop, site, prefix string) {
	h.t.Helper()
	h.server.eventually("the phone opens "+site, func() error {
		address, err := phone.resolve(site + ".example.com")
		if err != nil {
			return err
		}
		return checkPage(phone.host, address, site, prefix)
	})
}

const (
	nasGuide         = "external-services.md"
	moveTraefikGuide = "guides/move-traefik.md"
)

// fileProviderRouters and fileProviderAddresses are the file provider of a Traefik that runs at home.
const (
	fileProviderRouters = `
http:
  routers:
    nas: {rule: Host("nas.example.com"), service: nas}
    assistant: {rule: Host("assistant.example.com"), service: assistant}
`
	fileProviderAddresses = `
http:
  services:
    nas: {loadBalancer: {servers: [{url: "http://192.168.1.50:5000"}]}}
    assistant: {loadBalancer: {servers: [{url: "http://192.168.1.12:8123"}]}}
`
)

// serveSite starts a web server outside Docker, whose page is its name.
func (h *guideHomelab) serveSite(host *testx.NetNS, name, port string) {
	dir := h.t.TempDir()
	writeEngineFile(h.t, filepath.Join(dir, "index.html"), name)
	h.home.background(host, "busybox", "httpd", "-f", "-p", "0.0.0.0:"+port, "-h", dir)
}

// addFileProvider starts the NAS, the host's program, and a Traefik with routes to both, as they were before Stellar.
// The home's ufw admits Docker's containers to the host's program.
func (h *guideHomelab) addFileProvider() {
	h.serveSite(h.reader.site.newDevice(50), "nas", "5000")
	h.serveSite(h.home.host, "assistant", "8123")
	h.home.firewalls.sh("ufw allow from 172.16.0.0/12 to any port 8123 proto tcp")
	h.saveFileProvider("routers.yaml", fileProviderRouters)
	h.saveFileProvider("services.yaml", fileProviderAddresses)
	h.saveTraefik(`services: {traefik: {volumes: ["` + h.home.daemon.socket() + `:/var/run/docker.sock:ro"]}}`)
	h.home.enter(tutorialStep{script: "cd ~/traefik && docker compose up -d\n"})
}

func (h *guideHomelab) saveFileProvider(name, text string) {
	writeEngineFile(h.t, filepath.Join(h.home.home, "traefik", "dynamic", name), text)
}

// saveTraefik writes the home's compose file for Traefik, with an excerpt that mounts a socket.
func (h *guideHomelab) saveTraefik(socket string) {
	h.home.saveProject("traefik", homeTraefikProject(h.t))
	h.home.addToProject("traefik", `services: {traefik: {command: [--providers.file.directory=/dynamic], volumes: ["./dynamic:/dynamic:ro"]}}`)
	h.home.addToProject("traefik", socket)
}

func (h *guideHomelab) useDiscoverySocket() {
	h.followTraefikGuide(h.saveTraefik)
}

// addExternalServices adds the NAS and the host's program as their guide does, with the ufw rule that `check` prints.
func (h *guideHomelab) addExternalServices() {
	h.follow(readSection(h.t, nasGuide, "Add the NAS")...)
	h.follow(readSection(h.t, nasGuide, "A program of the host")...)
	closed := h.home.awaitFinding(cause.HostFilter, "external service assistant")
	h.home.enter(tutorialStep{script: hintedCommands(closed.Mend)[h.home.name] + "\n"})
}

// nameExternalServices types the guide's first step, which replaces the addresses in the file provider.
func (h *guideHomelab) nameExternalServices() {
	steps := readSection(h.t, moveTraefikGuide, "1.")
	names, restart := steps[0], steps[1]
	h.saveFileProvider("services.yaml", names.script)
	h.follow(restart)
}
