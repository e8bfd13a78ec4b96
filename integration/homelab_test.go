//go:build release

package integration

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// TestHomelab uses all features together, on the cluster that type fullHomelab describes. After the set-up and after each
// step, all open paths must answer, all closed paths must be closed, and `check --all-nodes` must find nothing on any
// machine. During each step, a stranger on the internet must reach nothing private.
//
// Add a new feature or situation to this test, and its paths to openPaths and closedPaths.
func TestHomelab(t *testing.T) {
	t.Parallel()
	began := time.Now()
	h := newFullHomelab(t)
	h.verify("the set-up")
	t.Logf("the set-up has taken %s", time.Since(began).Round(time.Second))

	h.step("an update of each container", h.updateContainers)
	h.step("a restart of the agents", h.restartAgents)
	h.step("a power cut at home", h.cutPowerAtHome)
	h.step("a restore of the server", h.restoreServer)
}

func (h *fullHomelab) step(name string, do func()) {
	began := time.Now()
	stopWatching := h.watchStranger(name)
	defer stopWatching()
	do()
	for _, u := range h.machines() {
		u.awaitReady()
	}
	h.verify(name)
	if h.t.Failed() {
		h.t.FailNow()
	}
	h.t.Logf("%s has taken %s", name, time.Since(began).Round(time.Second))
}

// updateContainers replaces each container of each machine, as a new image would.
func (h *fullHomelab) updateContainers() {
	const recreate = "compose up -d --force-recreate"
	before := h.containerIDs()
	h.server.types("stellar port add 80 traefik --yes --pin " + h.home.name) // Port 443 keeps its first pin.
	h.updatePublicTraefik()
	for _, project := range []string{"notes", "photos", "mail", "torrent"} {
		h.home.types("cd ~/" + project + " && docker " + recreate)
	}
	h.server.types("cd ~/notes && docker " + recreate)
	h.attic.types("cd ~/traefik && docker "+recreate, "cd ~/wiki && docker "+recreate)
	h.home.types("cd ~/code && stellar " + recreate)
	h.attic.types("cd ~/code && stellar " + recreate)

	after := h.containerIDs()
	survived := slices.ContainsFunc(after, func(id string) bool { return slices.Contains(before, id) })
	if survived || len(after) != len(before) {
		h.t.Errorf("the containers were %v, and after the update are %v", before, after)
	}
}

func (h *fullHomelab) containerIDs() (ids []string) {
	for _, u := range h.machines() {
		ids = append(ids, strings.Fields(u.docker("ps", "-q"))...)
	}
	return ids
}

// updatePublicTraefik replaces the public Traefik by `down` and `up`. In between, the attic's Traefik is the only
// container of that name, and the forwarded ports must not move to it.
func (h *fullHomelab) updatePublicTraefik() {
	h.home.types("cd ~/traefik && docker compose down")
	h.server.eventually("port 443 has no target", func() error {
		ports, err := h.server.forwardedPorts()
		if port := ports["server 443/tcp"]; err == nil && (port.Problem == nil || port.Address.IsValid()) {
			return fmt.Errorf("the port is %+v", port)
		}
		return err
	})
	h.wantClosed("while the public Traefik is down", h.closedToStranger(h.serverAddress))
	h.home.types("docker compose up -d")
}

// restartAgents stops all agents, and then starts them again.
func (h *fullHomelab) restartAgents() {
	for _, u := range h.machines() {
		if err := u.stopAgent(syscall.SIGTERM); err != nil {
			h.t.Fatal(err)
		}
	}
	for _, u := range h.machines() {
		u.startAgent()
	}
}

// cutPowerAtHome switches off both machines at home, and makes their router forget its connections. The attic boots
// first, so its Traefik is the only one for a while.
func (h *fullHomelab) cutPowerAtHome() {
	h.home.powerOff()
	h.attic.powerOff()
	h.reader.site.router.Run(h.t, "conntrack", "-F")

	h.attic.boot()
	h.attic.eventually("the attic's Traefik serves the LAN", openPath{request: h.neighbor.opens("192.168.1.13", "wiki"), want: "wiki"}.verify)
	h.attic.awaitReady()
	h.wantClosed("while the machine home is off", h.closedToStranger(h.serverAddress))
	h.home.boot()
}

// boot starts a machine's services in the order of their systemd units: ufw, the agent, and then Docker.
func (u *terminal) boot() {
	u.firewalls.sh("ufw --force enable")
	u.powerOnWithDocker(false)
}

// restoreServer types the guide that backs up the server, and that replaces a lost server by a machine with another address.
func (h *fullHomelab) restoreServer() {
	h.follow(backupSteps(h.t)...)
	h.server.powerOff()

	h.server, h.serverAddress = h.reader.machine("server", 2), secondServerAddress
	steps := readSteps(h.t, clusterGuide, "Replace a lost server", 3)
	copyBackup, restore, announce := steps[0], steps[1], steps[2]
	h.home.enter(copyBackup)
	h.server.enter(restore)
	h.home.enter(announce)
	h.attic.enter(announce)
	h.server.awaitRestored()

	h.server.types(
		"git clone "+h.repository+" ~/notes",
		"cd ~/notes",
		"cp "+h.reader.homes+"/"+firstServerAddress+"/notes/.env .",
		"stellar docker connect proxy",
		"docker compose up -d",
	)
	h.laptop.setServer(h.serverAddress)
}
