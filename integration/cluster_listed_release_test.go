//go:build release

package integration

import (
	"path/filepath"
	"strings"
	"testing"
)

// TestSingleListedMachine forms a cluster of a server that is listed by its name, and a worker node behind a NAT. The server is
// then reinstalled, founds another cluster, and gets its backup back.
func TestSingleListedMachine(t *testing.T) {
	j := newJourney(t)
	const keys = "join = ['vps.example.com']\nfounder = 'vps.example.com'"
	server, serverSecret := j.newListing(keys)
	home, homeSecret := j.newListing(keys)
	server.atPublic(1).hosts = writeConfig(t, "127.0.1.1 vps.example.com") // as Debian writes it
	home.atSite(j.newSite(10), 11).hosts = writeConfig(t, "192.0.2.1 vps.example.com")
	writeSecret(t, serverSecret, sharedSecret)
	writeSecret(t, homeSecret, strings.ToUpper(sharedSecret))
	server.startAgent()
	server.awaitReady()
	home.startAgent()
	home.awaitStatus("vps.example.com:9640 has another secret")
	writeSecret(t, homeSecret, "\ufeff"+sharedSecret+"\r")
	j.works(server, home)
	home.wantLoggedOnce("has another secret")

	j.values["FILE"] = filepath.Join(t.TempDir(), "backup")
	j.follows(server, "stellar cluster backup FILE")
	server.containers = []string{"on-" + server.name}
	server.reinstall()
	server.awaitReady()
	home.awaitStatus("the listed control node vps.example.com:9640 is in another cluster")
	j.follows(server, "stellar cluster restore FILE")
	home.awaitReady()
	home.awaitPacket("on-"+home.name, server.start("restored").Address)
}
