//go:build release

package integration

import (
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/base/cause"
)

// TestTraefikGuide types the guide that moves a real Traefik from home to the server, with ufw on both machines.
// Traefik must then serve a container, a LAN device and a program of the home's host, also while both agents are
// stopped, and after a reboot of each machine.
func TestTraefikGuide(t *testing.T) {
	t.Parallel()
	h := &guideHomelab{t: t}
	h.reader, h.server, h.home = newGuideReader(t)
	h.home.docker("network", "create", "proxy")
	h.startPhotos()
	h.addFileProvider()
	h.joinMachines()
	h.follow(readSection(t, homelabGuide, "Connect a network")[0])
	h.follow(readSection(t, homelabGuide, "Forward the ports")[0])
	h.allSitesAnswer()

	h.addExternalServices()
	h.useDiscoverySocket()
	h.nameExternalServices()
	h.allSitesAnswer()
	move := readSteps(t, traefikGuide, "Move Traefik to the server", 5)
	send, start, removePorts, removeOldTraefik := move[1], move[2], move[3], move[4]
	h.follow(send, h.withServerSocket(start))
	h.allSitesAnswer()
	h.follow(removePorts, removeOldTraefik)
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
		u.powerOnWithDocker(u == h.home)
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

// withServerSocket adapts the step that starts Traefik's copy on the server. The tests' nodes have different run
// directories, so the copy's mount must be changed first.
func (h *guideHomelab) withServerSocket(start tutorialStep) tutorialStep {
	adapt := "sed -i 's|" + h.home.node.dir + "|" + h.server.node.dir + "|' ~/traefik/compose.yaml\n"
	start.script = strings.Replace(start.script, "cd ~/traefik", adapt+"cd ~/traefik", 1)
	return start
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
