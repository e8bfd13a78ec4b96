package integration

import (
	"path/filepath"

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
