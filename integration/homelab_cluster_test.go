//go:build release

package integration

import (
	"fmt"
	"strings"
	"testing"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
)

// The public addresses of a fullHomelab.
const (
	firstServerAddress  = "192.0.2.1"
	secondServerAddress = "192.0.2.2" // The server has this address after its restore.
	homeRouterAddress   = "192.0.2.10"
	mailServerAddress   = "192.0.2.77"
)

const mailServerName = "mail.example.com"

// mailerPort is the first of the two ports of the mail server to which the mailer sends without pause.
const mailerPort = 9000

// probeService is the start of a compose file. A service with `<<: *probe` runs a command of the program probe.
const probeService = `x-probe: &probe {image: ` + testx.ProbeName + `, pull_policy: never, stop_signal: SIGKILL, restart: unless-stopped}
`

// gitProject is split between the two machines at home, in a managed network.
const gitProject = probeService + `
services:
  git: {<<: *probe, command: [probe, respond, git, "22"], dns: [` + hostResolver + `]}
  runner: {<<: *probe, command: [probe, respond, runner, "7000"]}
`

// mailProject has a connected network, whose exit is the server.
var mailProject = probeService + fmt.Sprintf(`
services:
  mailer: {<<: *probe, command: [probe, send, 100ms, "%d", %s], dns: [%s]}
`, mailerPort, mailServerAddress, hostResolver)

// wikiProject is an app for the LAN alone. It lacks the label traefik.enable, so only the Traefik of its own machine
// serves it.
const wikiProject = composeServer + `
services:
  wiki:
    <<: *server
    restart: unless-stopped
    environment: {WHO: wiki}
    expose: [80]
    labels:
      traefik.http.routers.wiki.rule: Host("wiki.example.com")
networks: {default: {name: proxy, external: true}}
`

// fullHomelab is a cluster that uses all features together. Each of its machines has Docker and ufw.
//
//   - The server runs the app of the split project notes. It forwards ports 80 and 443 to the Traefik at home, and port
//     2222 to git for one client. It is the exit of the projects mail and torrent, and the laptop's endpoint.
//   - The machine home is behind a NAT. It runs Traefik on the discovery socket, the private app photos, the database of
//     notes, git, the mailer and torrent. A NAS and a program of its host are external services.
//   - The machine attic is in the same LAN, and has a newer Docker. It runs git's runner, and a wiki behind a Traefik
//     of its own, which has the same name as the public Traefik.
type fullHomelab struct {
	*guideHomelab
	attic         *terminal
	serverAddress string

	stranger visitor // The allow-list of port 2222 lacks this client.
	friend   visitor // The allow-list has this client.
	neighbor visitor // This client is a device in the LAN.
	laptop   *laptop

	mailServer packetCounter
	beforeExit packetCounts // The mail server got these packets before the mailer had its exit.
}

func newFullHomelab(t *testing.T) *fullHomelab {
	h := &fullHomelab{guideHomelab: newGuideHomelab(t), serverAddress: firstServerAddress}
	h.stranger, h.friend = h.reader.newVisitor(66), h.reader.newVisitor(67)
	h.neighbor = visitor{t, h.reader.site.newDevice(70), "192.168.1.70"}
	h.home.daemon.load(testx.MustProbe(t))

	h.followGuides()
	h.addAttic()
	h.addWildcardRecord()
	h.splitCodeProject()
	h.addExit()
	h.addExitForOneApp()
	return h
}

// followGuides types the guides for the homelab, the devices and Traefik's labels, and then splits the project notes.
func (h *fullHomelab) followGuides() {
	h.addFileProvider()
	h.joinMachines()
	h.connectProxyNetwork()
	h.forwardProxyPorts()
	h.restrictNAS()

	h.laptop = h.addLaptop()
	h.openPrivateApp(h.laptop)
	h.addExternalServices()
	h.openNAS(h.laptop)

	h.useDiscoverySocket()
	h.nameExternalServices()
	h.splitByProfiles()
}

// addAttic joins a second machine at home, which already runs a Traefik in a network with the name proxy.
func (h *fullHomelab) addAttic() {
	h.attic = h.reader.startMachine("attic", "192.168.1.13", newDocker, func(m *node) *node { return m.atSite(h.reader.site, 13) })
	h.attic.daemon.load(testx.MustProbe(h.t))
	h.attic.trusts(h.server, h.serverAddress)
	h.attic.docker("network", "create", "proxy")
	h.attic.startTraefikWithDockerSocket()
	h.attic.saveProject("wiki", wikiProject)
	h.attic.types("cd ~/wiki && docker compose up -d")

	h.home.types("sudo ufw allow 9640")
	h.attic.types("sudo ufw allow 9640")
	h.attic.enter(readSection(h.t, clusterGuide, "Add a machine")[0])
	h.attic.types("stellar docker connect proxy")
}

// addWildcardRecord leads all names of the domain to the public Traefik, in place of the record of the devices' guide.
// Two containers are called traefik by now, so the record needs --pin. The wildcard also covers
// the mail server's public name.
func (h *fullHomelab) addWildcardRecord() {
	need.Programs(h.t, "dnsmasq")
	h.home.background(h.reader.lan.Outside, "dnsmasq", "-kRh", "--conf-file=", "--pid-file=", "--user=", "--group=", "--bind-interfaces",
		"--listen-address="+hostResolver, "--local=/#/", "--host-record="+mailServerName+","+mailServerAddress)
	h.server.types("stellar dns set '*.example.com' traefik.proxy --pin "+h.home.name+"/traefik", "stellar dns rm photos.example.com")
}

// splitCodeProject starts git at home and its runner in the attic, and forwards a port to git for one client.
func (h *fullHomelab) splitCodeProject() {
	h.home.saveProject("code", gitProject)
	// The ufw rule for the host's program names Docker's range. While it exists, a new network is connected, so the user
	// writes it only afterwards. It then misses the managed network.
	const rule = "allow from 172.16.0.0/12 to any port 8123 proto tcp"
	h.home.types("sudo ufw delete "+rule, "cd ~/code && stellar compose up -d git", "sudo ufw "+rule)
	h.home.types("sudo " + h.home.awaitFinding(cause.DockerRange, "code_default").Mend)
	h.attic.saveProject("code", gitProject)
	h.attic.types("cd ~/code && stellar compose up -d --join runner")
	h.server.forward("2222", "git:22", "--allow-from", h.friend.address)
}

// addExit starts a mail server on the internet and the mailer at home, and gives the mailer's network an exit.
func (h *fullHomelab) addExit() {
	host := testx.NewNetNS(h.t)
	h.reader.connect(host, "eth0", 77)
	h.mailServer = newPacketCounter(h.t, host, onArrival)
	h.home.background(host, probe, "respond", "mail", "25")

	h.home.saveProject("mail", mailProject)
	h.home.types("cd ~/mail && docker compose up -d", "stellar docker connect mail_default")
	h.server.types("stellar network set mail-default --exit server")
	h.home.eventually("the mailer uses its exit", func() error {
		_, err := h.mailerPackets(h.serverAddress, nil)()
		return err
	})
	h.beforeExit = h.mailServer.read()
}

func (h *fullHomelab) machines() []*terminal { return []*terminal{h.server, h.home, h.attic} }

// types runs commands one after the other, and fails the test if one of them fails.
func (u *terminal) types(commands ...string) {
	u.t.Helper()
	u.enter(tutorialStep{script: strings.Join(commands, "\n") + "\n"})
}

// torrentProject has an app in its own network and in proxy. Docker takes the default route from proxy, which sorts first.
const torrentProject = probeService + `
services:
  torrent: {<<: *probe, command: [probe, respond, torrent, "7000"], networks: {default: {}, proxy: {}}}
networks: {proxy: {external: true}}
`

const torrentContainer = "torrent-torrent-1"

// addExitForOneApp gives the exit to an app that shares the network proxy with Traefik and photos.
func (h *fullHomelab) addExitForOneApp() {
	h.home.saveProject("torrent", torrentProject)
	h.home.types("cd ~/torrent && docker compose up -d", "stellar docker connect torrent_default")
	h.server.types("stellar network set torrent-default --exit server")
}
