package integration

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/testx"
)

// These are the pages that the tests type, relative to docs/.
const (
	homelabGuide = "homelab.md"
	devicesGuide = "devices.md"
	composeGuide = "compose.md"
	traefikGuide = "traefik.md"
	clusterGuide = "cluster.md"

	blogReadme    = "../examples/blog/README.md"
	proxyReadme   = "../examples/proxy/README.md"
	traefikReadme = "../examples/traefik/README.md"
)

// joinSteps returns the steps that form the cluster. The tests in packaging/ type the step before them, which joins the
// group stellar.
func joinSteps(t testing.TB) []tutorialStep {
	t.Helper()
	return readSteps(t, homelabGuide, "Join the machines", 3)[1:]
}

func (h *guideHomelab) joinMachines() {
	h.follow(joinSteps(h.t)...)
}

func (h *guideHomelab) connectProxyNetwork() {
	h.follow(readSection(h.t, homelabGuide, "Connect a network")...)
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
	restrict, forward := readSteps(h.t, homelabGuide, "Restrict private apps", 3), readSteps(h.t, homelabGuide, "Forward the ports", 2)
	labels, restart, openPorts, visit := restrict[0], restrict[1], forward[0], forward[1]
	h.addPhotosLabels(labels.script)
	h.follow(restart, openPorts)
	h.visit(visit, "first note for "+homelabVisitor+" via 172.", "Forbidden")
	h.lanGets("photos", "photos")
	h.follow(readSection(h.t, homelabGuide, "See what is public")...)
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
	h.home.addToFile("traefik/dynamic/routers.yaml", readSection(h.t, homelabGuide, "Restrict private apps")[2].script)
	h.internetGets("nas", "Forbidden")
	h.lanGets("nas", "nas")
}

// followTraefikGuide types the steps that give Traefik the labels of all machines. The function save must write Traefik's
// compose file, with the guide's settings in place of Docker's socket.
func (h *guideHomelab) followTraefikGuide(save func(settings string)) {
	steps := readSteps(h.t, traefikGuide, "Read the labels of all machines", 3)
	enable, settings, restart := steps[0], steps[1], steps[2]
	h.follow(enable)
	save(strings.ReplaceAll(settings.script, "/run/stellar", filepath.Join(h.home.node.dir, "run")))
	h.follow(restart)
}

// guidePhone is the phone's address in the guide's example.
const guidePhone = "10.64.0.2"

// addLaptop types the steps that add a phone and a laptop, removes the phone, and connects the laptop from the internet.
func (h *guideHomelab) addLaptop() *laptop {
	h.follow(readSection(h.t, devicesGuide, "Add a laptop or a phone")...)
	h.server.enter(tutorialStep{script: "stellar client rm phone\n"})
	return h.connectDevice("wg.conf")
}

// connectDevice starts a WireGuard client on the internet, with a configuration file from the server's home directory.
func (h *guideHomelab) connectDevice(file string) *laptop {
	config := h.server.output(h.server.command(h.server.home, "cat", file)).stdout
	host := testx.NewNetNS(h.t)
	h.reader.connect(host, "eth0", 30)
	return newLaptop(h.t, host, config)
}

// openPrivateApp leads the private app's name to Traefik, adds the device's address to the middleware, and opens the app.
func (h *guideHomelab) openPrivateApp(device *laptop) {
	steps := readSteps(h.t, devicesGuide, "Open a private app", 3)
	grantAndRecord, labels, restart := steps[0], steps[1], steps[2]
	h.follow(grantAndRecord)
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
	h.follow(readSection(h.t, devicesGuide, "Add a NAS")[0])
	h.follow(readSection(h.t, devicesGuide, "Add a program of the host")...)
	closed := h.home.awaitFinding(cause.HostFilter, "external service assistant")
	h.home.enter(tutorialStep{script: hintedCommands(closed.Mend)[h.home.name] + "\n"})
}

// openNAS types the grant for the NAS, and then the guide's curl on the device. The device's namespace has no
// resolv.conf, so curl is told what the device's DNS server answers.
func (h *guideHomelab) openNAS(device *laptop) {
	steps := readSteps(h.t, devicesGuide, "Add a NAS", 3)
	grant, visit := steps[1], steps[2]
	h.follow(grant)
	h.server.eventually("the laptop opens the NAS", func() error {
		const name = "nas.proxy.stellar.internal"
		address, err := device.resolve(name)
		if err != nil {
			return err
		}
		flags := " -sS --noproxy '*' -m 10 --connect-to " + name + "::" + address + ":"
		page, err := device.host.Output("sh", "-c", strings.TrimSpace(visit.script)+flags)
		if err == nil && page != "nas" {
			return fmt.Errorf("the page is %q", page)
		}
		return err
	})
}

// nameExternalServices replaces the addresses in Traefik's file provider with the guide's names, and restarts Traefik.
func (h *guideHomelab) nameExternalServices() {
	names := readSection(h.t, traefikGuide, "Move Traefik to the server")[0]
	h.saveFileProvider("services.yaml", names.script)
	h.home.enter(tutorialStep{script: "cd ~/traefik && docker compose restart\n"})
}
