//go:build release

package integration

import (
	"encoding/json"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/testx"
)

// besideBed is a server and a home, at which the app of the project torrent shares the network proxy with a neighbour.
type besideBed struct {
	t            *testing.T
	reader       *guideReader
	server, home *terminal
}

// TestExitBreaksNothingBeside gives an exit to one app that shares a network, and follows each fix that `stellar check` prints.
func TestExitBreaksNothingBeside(t *testing.T) {
	t.Parallel()
	for name, docker := range map[string]string{"Docker 26": debianDocker, "Docker 28": newDocker} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBesideBed(t, docker)
			b.server.types("stellar network set torrent-default --exit server")
			b.wantOnlyAppBehindExit()
			b.server.awaitTrace(torrentContainer, recipientAddress, "", "leaves node server as "+exitAddress)
			b.reachServerAtSecondAddress()
			b.repairResolver(docker == newDocker)
			b.addNetworkWithIPv6()
			b.resetAndReconnect()
		})
	}
}

func newBesideBed(t *testing.T, docker string) *besideBed {
	r := &guideReader{lab: newLab(t), images: []testx.Image{testx.MustProbe(t)}, homes: t.TempDir()}
	r.programs, r.site = tutorialPrograms(t, r.homes), r.newSite(10)
	b := &besideBed{t: t, reader: r, server: r.machine("server", 1)}
	b.home = r.startMachine("home", homeLAN, docker, func(m *node) *node { return m.atSite(r.site, 12) })
	serveResolvers(t, r.lab)
	b.home.useResolver(hostResolver)
	b.home.background(r.newVisitor(77).host, probe, "respond", "site", "7000")
	b.server.types("sudo ufw allow 9640")
	b.server.cli("cluster", "init", "--network", "10.64.0.0/12")
	b.home.node.joinAt(b.server.node, exitAddress)

	b.home.docker("network", "create", "proxy")
	b.home.startResponder("neighbour", "--network", "proxy")
	b.home.saveProject("torrent", torrentProject)
	b.home.types("cd ~/torrent && docker compose up -d", "stellar docker connect proxy torrent_default")
	return b
}

// wantSource waits until the site at an address sees a container's connection from a source address.
func (b *besideBed) wantSource(container, site, source string) {
	b.t.Helper()
	path := openPath{request: b.home.callsFrom(container, site, 7000), want: "site 7000 " + source + ":"}
	b.home.eventually(container+" reaches "+site, path.verify)
}

func (b *besideBed) wantOnlyAppBehindExit() {
	b.t.Helper()
	b.wantSource(torrentContainer, recipientAddress, exitAddress)
	b.wantSource("neighbour", recipientAddress, homePublic)
	b.home.awaitNoFindings()
}

// reachServerAtSecondAddress gives the server another address for a while. The server's site must see a visitor's source.
func (b *besideBed) reachServerAtSecondAddress() {
	const second = "192.0.2.3"
	internet := b.reader.lan.Outside
	b.server.host.Run(b.t, "ip", "address", "add", second+"/32", "dev", "eth0")
	internet.Run(b.t, "ip", "route", "add", second, "via", exitAddress)
	b.server.background(b.server.host, probe, "respond", "site", "7000", "7001")
	b.server.types("sudo ufw allow 7000")
	for _, address := range []string{exitAddress, second} {
		b.wantSource(torrentContainer, address, homePublic)
		if err := (closedPath{"the app reaches a closed port", b.home.callsFrom(torrentContainer, address, 7001)}).verify(); err != nil {
			b.t.Error(err)
		}
	}

	b.server.host.Run(b.t, "ip", "address", "del", second+"/32", "dev", "eth0")
	internet.Run(b.t, "ip", "route", "del", second)
	b.home.background(b.reader.newVisitor(3).host, probe, "respond", "site", "7000")
	b.wantSource(torrentContainer, second, exitAddress)
}

// repairResolver lets the home's resolver ignore the server. Docker 28 asks the host's resolvers from the host, so it
// fails only for a resolver that the compose file names.
func (b *besideBed) repairResolver(asksFromHost bool) {
	resolves := func() { b.home.prints(torrentContainer, "nslookup -type=a www.test. | grep -c ^Name", "1") }
	b.reader.lan.Outside.Run(b.t, "nft", fmt.Sprintf(
		"table ip provider { chain in { type filter hook input priority 0; ip saddr %s ip daddr %s udp dport 53 drop; }; }", exitAddress, hostResolver))
	if asksFromHost {
		resolves()
		b.home.awaitNoFindings()
		b.home.addToProject("torrent", "services: {torrent: {dns: ["+hostResolver+"]}}")
		b.home.types("docker compose up -d")
	}
	fix := quotedParts(b.home.awaitFinding(cause.ExitDNS, "its resolver "+hostResolver).Mend)
	setting, up := fix[0], fix[1]
	// The test's second resolver plays the open resolver that the fix names.
	b.reader.lan.Outside.Run(b.t, "nft", fmt.Sprintf(
		"table ip provider { chain open { type nat hook prerouting priority 0; ip daddr %s dnat to %s; }; }", strings.Trim(setting, "dns: []"), otherResolver))
	b.home.types("sed -i 's/" + hostResolver + "//' compose.yaml")
	b.home.addToProject("torrent", "services: {torrent: {"+setting+"}}")
	b.home.types(up)
	resolves()
	b.wantOnlyAppBehindExit()
	b.reader.lan.Outside.Run(b.t, "nft", "flush chain ip provider in")
}

// addNetworkWithIPv6 puts the app into a plain network with IPv6, which Docker prefers for the default routes.
func (b *besideBed) addNetworkWithIPv6() {
	b.home.docker("network", "create", "--ipv6", "--subnet", "fd00:d:b::/64", "Shared")
	b.home.addExternalNetwork("torrent", "Shared")
	b.home.types("docker compose up -d")
	b.wantOnlyAppBehindExit()
}

// resetAndReconnect resets the home, and joins it as a new node. It has connected networks and a managed one.
func (b *besideBed) resetAndReconnect() {
	home := b.home
	home.saveProject("code", gitProject)
	home.types("cd ~/code && stellar compose up -d")
	b.server.types("stellar network set code-default --exit server")
	b.wantSource("code-git-1", recipientAddress, exitAddress)
	if err := home.stopAgent(syscall.SIGTERM); err != nil {
		b.t.Fatal(err)
	}
	reset := append([]string{"agent", "reset", "--data-dir", home.node.dir + "/data", "--run-dir", home.node.dir + "/run"}, home.flags...)
	const warning = "network torrent-default will reach the internet from this machine's address"
	if out, err := home.host.Output(binary, reset...); err == nil || !strings.Contains(out+err.Error(), warning) {
		b.t.Errorf("an unconfirmed reset says %q (%v)", out, err)
	}
	home.host.Run(b.t, binary, append(reset, "--yes")...)
	b.wantSource(torrentContainer, recipientAddress, homePublic)

	b.server.cli("node", "rm", "--force", "--dead", "--yes", home.name)
	home.startAgent()
	home.node.joinAt(b.server.node, exitAddress)
	home.awaitOutput("network torrent-default has no internet access", "check")
	out, _ := home.run("check", "-o", "json") // Findings make the command fail.
	var report api.CheckReport
	if err := json.Unmarshal([]byte(out), &report); err != nil || strings.Contains(out, "--exit none") {
		b.t.Fatalf("check says %s (%v)", out, err)
	}
	b.t.Log(findingsText(report.Items))
	for _, f := range report.Items {
		if f.Code == cause.Exit {
			home.types(quotedParts(f.Mend)...)
		}
	}
	home.types("stellar docker connect proxy")
	b.wantSource("code-git-1", recipientAddress, exitAddress)
	b.wantOnlyAppBehindExit()
}
