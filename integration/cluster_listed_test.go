//go:build release

package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/testx"
)

const sharedSecret = "6f1d3c0a9b8e47d2a5c4f0e1b7d9826354a1c0f9e8d7b6a5948372615f0e1d2c"

// newListing creates a machine whose configuration has the given keys of [cluster], and a secret file that does not exist yet.
func (j *journey) newListing(keys string) (m *machine, secretFile string) {
	secretFile = filepath.Join(j.t.TempDir(), "secret")
	m = j.newMachine(nodeOptions{config: fmt.Sprintf("[cluster]\n%s\nsecret-file = %q", keys, secretFile)})
	j.machines[m.name] = m
	return m, secretFile
}

func writeSecret(t *testing.T, path, secret string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(secret+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
}

// wantLoggedOnce checks how often the agent's log has a text.
func (n *node) wantLoggedOnce(text string) {
	n.t.Helper()
	log, err := os.ReadFile(n.log)
	if count := strings.Count(string(log), text); err != nil || count != 1 {
		n.t.Errorf("the log of %s has %q %d times: %v", n.name, text, count, err)
	}
}

// wantRole checks a member's role, which a repeated join reports.
func (n *node) wantRole(role string) {
	n.t.Helper()
	out := n.cli("cluster", "join", "-o", "json")
	if !strings.Contains(out, `"role": "`+role+`"`) || !strings.Contains(out, `"changed": false`) {
		n.t.Errorf("%s is to have the role %s already:\n%s", n.name, role, out)
	}
}

// TestClusterFormsFromConfiguration boots five machines with the same files, the founder last. Three of them are listed.
func TestClusterFormsFromConfiguration(t *testing.T) {
	j := newJourney(t)
	site := j.newSite(10)
	var all []*machine
	secrets := map[*machine]string{}
	for i := range 5 {
		m, secret := j.newListing(`join = ["192.168.1.11", "192.168.1.12", "192.168.1.13"]
			founder = "192.168.1.11"
			network = "10.64.0.0/12"`)
		m.atSite(site, 11+i)
		all, secrets[m] = append(all, m), secret
		m.runContainer(testx.Run{ID: unique("early"), Labels: networked()})
	}
	founder, listed, worker := all[0], all[:3], all[4]

	worker.startAgent()
	worker.awaitStatus("the secret file " + secrets[worker] + " does not exist")
	for _, m := range all {
		writeSecret(t, secrets[m], sharedSecret)
	}
	for _, m := range slices.Backward(all[1:4]) {
		m.startAgent()
	}
	worker.awaitStatus("waiting for a cluster: 192.168.1.11:9640 does not answer, 192.168.1.12:9640 is in no cluster yet")
	worker.refuses(124, "192.168.1.11:9640 does not answer", "wait", "ready", "--timeout", "1s")
	worker.wantLoggedOnce("does not exist")

	lastStart := time.Now()
	founder.startAgent()
	for _, m := range listed {
		m.awaitReady()
	}
	awaitVoters(t, []*node{listed[0].node, listed[1].node, listed[2].node})
	t.Logf("three voters %s after the last start", time.Since(lastStart).Round(10*time.Millisecond))

	var early []endpoint
	for _, m := range all {
		m.awaitReady()
		early = append(early, m.await(strings.TrimSpace(m.cli("ps", "-o", "name")), "attached"))
	}
	for i, m := range all {
		m.awaitPacket(early[i].Container, early[(i+1)%len(all)].Address)
		m.wantRole(map[bool]string{true: api.RoleServer, false: api.RoleNode}[i < len(listed)])
	}
	if out := founder.cli("network", "ls"); !strings.Contains(out, "10.64.0.0/12") {
		t.Errorf("the cluster lacks the configured range:\n%s", out)
	}

	j.reinstallsFounder(founder)
	j.staysOutAfterReset(worker)
}

// reinstallsFounder checks that a founder with an empty disk founds no second cluster, and that its hint brings it back.
func (j *journey) reinstallsFounder(founder *machine) {
	for id := range strings.FieldsSeq(founder.cli("ps", "-o", "name")) {
		founder.containers = append(founder.containers, id) // The power failure ends them.
	}
	founder.reinstall()
	founder.awaitStatus("the cluster has another member named a", "`stellar cluster join --replace a`")
	founder.eventually("the reinstalled founder takes its former place", func() error {
		_, err := j.types(founder, "stellar cluster join --replace a") // It fails until the others have a leader again.
		return err
	})
	founder.awaitReady()
	founder.wantRole(api.RoleServer)
}

// staysOutAfterReset checks that a machine which has left joins again only by a command.
func (j *journey) staysOutAfterReset(m *machine) {
	m.cli("cluster", "leave", "--force", "--yes")
	j.follows(m, "stellar agent reset")
	m.systemctl("restart")
	m.awaitStatus("waiting for `stellar cluster init` or `stellar cluster join`")
	j.follows(m, "stellar cluster join")
	m.awaitReady()
	m.wantRole(api.RoleNode)
}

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
