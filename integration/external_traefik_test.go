//go:build release

package integration

import (
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/testx"
)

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

// TestMoveTraefikToServer types the guide that moves a real Traefik from home to the server, with ufw on both machines.
// Traefik must then serve a container, a LAN device and a program of the home's host, also while both agents are
// stopped, and after a reboot of each machine.
func TestMoveTraefikToServer(t *testing.T) {
	t.Parallel()
	h := &guideHomelab{t: t}
	h.reader, h.server, h.home = newGuideReader(t)
	h.home.docker("network", "create", "proxy")
	h.startPhotos()
	h.addFileProvider()
	h.joinMachines()
	h.follow(readSection(t, existingHostGuide, "3. Connect a network")...)
	h.follow(readSection(t, proxyGuide, "Forward the ports")[0])
	h.allSitesAnswer()

	h.addExternalServices()
	h.useDiscoverySocket()
	h.nameExternalServices()
	h.allSitesAnswer()
	h.copyTraefikToServer()
	h.allSitesAnswer()
	h.follow(readSection(t, moveTraefikGuide, "3.")...)
	h.follow(readSection(t, moveTraefikGuide, "4.")...)
	h.allSitesAnswer()
	h.server.tracesToTarget("traefik", "nas:5000")
	h.discoveryOmitsExternalServices()
	h.addOverlookedAddress()
	h.server.awaitFindings("", "--all-nodes")

	for _, u := range []*terminal{h.home, h.server} {
		if err := u.stopAgent(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
	}
	h.allSitesAnswer()

	h.server.powerOff()
	h.home.powerOff()
	for _, u := range []*terminal{h.home, h.server} { // The home boots without a leader.
		u.powerOn(u == h.home)
		u.firewalls.sh("ufw --force enable")
	}
	h.allSitesAnswer()
}

func (h *guideHomelab) allSitesAnswer() {
	h.t.Helper()
	for _, site := range []string{"photos", "nas", "assistant"} {
		h.internetGets(site, site)
	}
}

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
	h.home.addToProject("traefik", `services: {traefik: {restart: unless-stopped, command: [--providers.file.directory=/dynamic], volumes: ["./dynamic:/dynamic:ro"]}}`)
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

// copyTraefikToServer types the guide's second step. The tests' nodes have different run directories, so the copy's mount
// must be changed before it starts.
func (h *guideHomelab) copyTraefikToServer() {
	steps := readSection(h.t, moveTraefikGuide, "2.")
	adapt := "sed -i 's|" + h.home.node.dir + "|" + h.server.node.dir + "|' ~/traefik/compose.yaml\n"
	steps[1].script = strings.Replace(steps[1].script, "cd ~/traefik", adapt+"cd ~/traefik", 1)
	h.follow(steps...)
}

func (h *guideHomelab) discoveryOmitsExternalServices() {
	socket := filepath.Join(h.server.node.dir, "run", "discovery", "proxy", "docker.sock")
	names := h.server.docker("-H", "unix://"+socket, "ps", "--format", "{{.Names}}")
	if !strings.Contains(names, "photos") || strings.Contains(names, "nas") || strings.Contains(names, "assistant") {
		h.t.Errorf("discovery lists %q, want the app and no external service", names)
	}
}

// addOverlookedAddress follows the hint of a trace to a LAN address, on a server whose ufw is not to be blamed.
func (h *guideHomelab) addOverlookedAddress() {
	h.serveSite(h.reader.site.newDevice(60), "printer", "80")
	fix := h.server.tracesTo(fault{cause.OtherLAN, "192.168.1.60 is on the LAN of node home"}, "traefik", "192.168.1.60:80")
	h.home.enter(tutorialStep{script: hintedCommands(fix)[h.home.name] + "\n"})
	h.server.eventually("Traefik's container reaches the printer", func() error {
		_, err := h.server.daemon.do("exec", "traefik", "sh", "-c", "timeout 5 wget -qO- http://home-60/ | grep printer")
		return err
	})
}
