//go:build release

package integration

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/testx"
)

const sharedSecret = "6f1d3c0a9b8e47d2a5c4f0e1b7d9826354a1c0f9e8d7b6a5948372615f0e1d2c"

// newListing creates a machine whose configuration has the given keys of [cluster], and a secret file that does not exist yet.
func (j *journey) newListing(keys string) (m *node, secretFile string) {
	secretFile = filepath.Join(j.t.TempDir(), "secret")
	m = j.newNode(nodeOptions{config: fmt.Sprintf("[cluster]\n%s\nsecret-file = %q", keys, secretFile)})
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

// TestClusterFormsFromConfiguration boots five machines with the same files, the founder last. One name lists three of them.
func TestClusterFormsFromConfiguration(t *testing.T) {
	t.Parallel()
	j := newJourney(t)
	site := j.newSite(10)
	var all []*node
	secrets := map[*node]string{}
	const records = "192.168.1.11 control.example.com\n192.168.1.12 control.example.com\n192.168.1.13 control.example.com\n"
	zone := writeConfig(t, records)
	for i := range 5 {
		m, secret := j.newListing(`join = ["control.example.com", "192.168.1.11"]
			founder = "192.168.1.11"
			network = "10.64.0.0/12"`)
		m.atSite(site, 11+i).hosts = zone
		all, secrets[m] = append(all, m), secret
		m.runContainer(testx.Run{ID: unique("early"), Labels: networked()})
	}
	founder, listed, worker := all[0], all[:3], all[4]

	worker.hostName = "localhost"
	worker.startAgent()
	worker.awaitStatus("waiting for a host name other than localhost")
	worker.renameHost(worker.name)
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
	all[1].namesOwnFirewall()

	lastStart := time.Now()
	founder.startAgent()
	for _, m := range listed {
		m.awaitReady()
	}
	awaitVoters(t, []*node{listed[0], listed[1], listed[2]})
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

	takesOwnPlace(founder, api.RoleServer)
	takesOwnPlace(worker, api.RoleNode)
	j.staysOutAfterReset(worker)

	if err := os.WriteFile(zone, []byte(records+"192.168.1.14 control.example.com\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	j.promotesListedWorker(founder, all[3])
}

// namesOwnFirewall closes the port of a listed machine that waits for its cluster, and opens it as `stellar check` says.
func (m *node) namesOwnFirewall() {
	m.awaitStatus("does not answer")
	wantOnly(m.t, m.checkReport(), cause.NoCluster, m.name)
	m.host.Run(m.t, "nft", "table inet closed { chain input { type filter hook input priority 0; tcp dport 9640 drop; }; }")
	found := m.checkReport().Items
	if len(found) != 2 || found[0].Code != cause.PortFiltered || found[1].Code != cause.NoCluster {
		m.t.Fatalf("want the firewall first, and then the missing cluster, got %+v", found)
	}
	if strings.Count(found[0].Message, "192.168.1.11") != 1 {
		m.t.Errorf("the founder, which two entries list, is not named once: %s", found[0].Message)
	}
	m.host.Run(m.t, "sh", "-ec", strings.ReplaceAll(found[0].Mend, "sudo ", ""))
	wantOnly(m.t, m.checkReport(), cause.NoCluster, m.name)
}

// takesOwnPlace checks that a reinstalled machine comes back by itself, with its role and its subnet.
func takesOwnPlace(m *node, role string) {
	subnet := m.subnetOf(m.name)
	for id := range strings.FieldsSeq(m.cli("ps", "-o", "name")) {
		m.containers = append(m.containers, id) // The power failure ends them.
	}
	m.reinstall()
	m.awaitReady()
	m.wantRole(role)
	if now := m.subnetOf(m.name); now != subnet {
		m.t.Errorf("the subnet of %s has changed from %s to %s", m.name, subnet, now)
	}
}

// promotesListedWorker follows the finding about a worker node that has been added to the list.
func (j *journey) promotesListedWorker(control, worker *node) {
	subnet := control.subnetOf(worker.name)
	worker.systemctl("restart")
	promote := "stellar raft promote " + worker.name
	worker.awaitStatus("cluster.join lists "+worker.name+" as a control node, but it is a worker node", promote)
	if fix := worker.awaitFix(cause.CheckListedWorker); !strings.Contains(fix, promote) {
		j.t.Errorf("the fix of check is %q", fix)
	}
	j.follows(control, promote)
	worker.awaitReady()
	worker.wantRole(api.RoleServer)
	worker.awaitNoListFinding()
	if now := control.subnetOf(worker.name); now != subnet {
		j.t.Errorf("the subnet of %s has changed from %s to %s", worker.name, subnet, now)
	}
}

func (n *node) awaitNoListFinding() {
	n.t.Helper()
	n.eventually("the list agrees with the cluster of "+n.name, func() error {
		out, err := n.run("status")
		if strings.Contains(out, cause.CheckClusterJoin) || strings.Contains(out, cause.CheckListedWorker) {
			return errors.New(out)
		}
		return err
	})
}

// staysOutAfterReset checks that a machine which has left joins again only by a command.
func (j *journey) staysOutAfterReset(m *node) {
	m.cli("cluster", "leave", "--force", "--yes")
	const rejoin = "to join the machines in cluster.join again"
	m.awaitStatus(rejoin)
	j.follows(m, "stellar agent reset")
	m.systemctl("restart")
	m.awaitStatus("has left its cluster", rejoin)
	if found := wantOnly(j.t, m.checkReport(), cause.NoCluster, m.name); !strings.Contains(found.Mend, rejoin) {
		j.t.Errorf("the fix of check is %q", found.Mend)
	}
	j.follows(m, "stellar cluster join")
	m.awaitReady()
	m.wantRole(api.RoleNode)
}

// TestSingleListedMachine forms a cluster of a server that is listed by its name, and a worker node behind a NAT. The server is
// then reinstalled, waits because the worker node calls it, and gets its backup back.
func TestSingleListedMachine(t *testing.T) {
	t.Parallel()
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
	server.powerOff()
	home.awaitNoLeader()
	server.powerOnEmpty()
	server.awaitStatus("waiting for a restore: node " + home.name)
	j.follows(server, "stellar cluster restore FILE")
	home.awaitReady()
	home.awaitPacket("on-"+home.name, server.start("restored").Address)
}

// TestRebuiltControlNodes reinstalls all three control nodes while their worker node is off, so they form a second cluster.
// One restore and one command on each other control node bring the first cluster back.
func TestRebuiltControlNodes(t *testing.T) {
	t.Parallel()
	j := newJourney(t)
	site := j.newSite(10)
	var all []*node
	for i := range 4 {
		m, secret := j.newListing("join = ['192.168.1.11', '192.168.1.12', '192.168.1.13']\nfounder = '192.168.1.11'")
		writeSecret(t, secret, sharedSecret)
		m.atSite(site, 11+i).startAgent()
		all = append(all, m)
	}
	controls, worker := all[:3], all[3]
	voters := []*node{controls[0], controls[1], controls[2]}
	worker.awaitReady()
	awaitVoters(t, voters)
	survivor, subnets := worker.start("survivor").Address, worker.subnets()
	j.values["FILE"] = filepath.Join(t.TempDir(), "backup")
	j.follows(controls[1], "stellar cluster backup FILE")

	worker.systemctl("stop")
	for _, m := range controls {
		m.powerOff()
	}
	for _, m := range controls {
		m.powerOnEmpty()
	}
	for _, m := range controls {
		m.awaitReady()
	}
	worker.systemctl("start")
	worker.awaitStatus("the listed control node 192.168.1.11:9640 is in another cluster", "stellar cluster restore FILE")
	for _, m := range controls {
		m.awaitStatus("node "+worker.name+" of another cluster", "stellar cluster restore FILE")
		m.awaitFix(cause.CheckClusterJoin)
		if _, err := m.run("status"); err == nil {
			t.Errorf("status succeeds on %s", m.name)
		}
	}

	j.follows(controls[1], "stellar cluster restore FILE --wait 1s")
	for _, m := range []*node{controls[0], controls[2]} {
		m.awaitStatus("the listed control node 192.168.1.12:9640 is in another cluster", "stellar agent reset")
		j.follows(m, "stellar agent reset")
	}
	for _, m := range all {
		m.awaitReady()
	}
	awaitVoters(t, voters)
	for _, m := range all {
		m.awaitNoListFinding()
	}
	if diff := cmp.Diff(subnets, controls[0].subnets()); diff != "" {
		t.Errorf("the subnets have changed (-before +after):\n%s", diff)
	}
	controls[0].start("restored")
	controls[0].awaitPacket("restored", survivor)
}

// awaitNoLeader waits until the node has noticed that its cluster has no leader.
func (n *node) awaitNoLeader() {
	n.t.Helper()
	n.eventually(n.name+" knows no leader", func() error {
		return n.ask(func(ctx context.Context, c *client.Client) error {
			stats, err := c.RaftStats(ctx)
			if err == nil && stats.Leader != "" {
				return errors.New("its leader is " + stats.Leader)
			}
			return err
		})
	})
}
