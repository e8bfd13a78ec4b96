//go:build release

package integration

import (
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/network/forwards"
	"stellar.io/stellar/internal/testx"
)

// startService starts a compose project's service, whose container answers at port 7000 with the returned ID.
func (m *machine) startService(project, service string) (id string) {
	m.t.Helper()
	id = unique(project + "-" + service)
	labels := networked()
	labels["com.docker.compose.project"], labels["com.docker.compose.service"] = project, service
	m.runContainer(testx.Run{ID: id, Image: testx.ProbeName, Labels: labels, Args: []string{"probe", "respond", id, "7000"}})
	return id
}

func (m *machine) removeService(id string) {
	m.t.Helper()
	if err := m.containerd.Remove("default", id); err != nil {
		m.t.Fatal(err)
	}
}

// typePin types the command in a message that pins a port to the target with the given selector.
func (n *node) typePin(message, selector string) {
	n.t.Helper()
	for command := range strings.SplitSeq(message, "`") {
		if strings.HasPrefix(command, "stellar port add ") && strings.HasSuffix(command, " --pin "+selector) {
			n.forward(strings.Fields(command)[3:]...)
			return
		}
	}
	n.t.Fatalf("no command has --pin %s: %s", selector, message)
}

// pinLab is a server that forwards ports to a machine behind a NAT.
type pinLab struct {
	server, home *machine
	client       visitor
}

// TestPortIsMovedOnlyByPin types the fixes of the findings about pins.
func TestPortIsMovedOnlyByPin(t *testing.T) {
	t.Parallel()
	in := newInternet(t)
	server, spare := in.newMachine(nodeOptions{}).atPublic(1), in.newMachine(nodeOptions{}).atPublic(2)
	home := in.newMachine(nodeOptions{}).atSite(in.newSite(10), 12)
	server.startAgent()
	server.cli("cluster", "init", "--yes")
	home.startAgent()
	home.joinAt(server, "192.0.2.1")
	lab := pinLab{server, home, in.newVisitor(77)}
	lab.formerTargetReturns()
	lab.projectsOverlapUnseen()
	lab.replaceHome(spare)

	if err := server.stopAgent(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	green := spare.startService("green", "site")
	spare.refuses(6, "leader", "port", "add", "2201", "site:7000", "--node", server.name, "--pin", spare.name+"/green")
	server.returns()
	spare.replicated(green)
	spare.wantListed("service site of project blue on node "+spare.name, "port", "ls")
}

func (l pinLab) formerTargetReturns() {
	server, home := l.server, l.home
	blue := home.startService("blue", "site")
	server.forward("2201", "site:7000", "--allow-from", l.client.address)
	home.removeService(blue)
	server.awaitPort(server.name+" 2201/tcp", "", cause.PortForward)
	home.findsExactly("", cause.PortForward+" "+server.name+":2201/tcp")
	green := home.startService("green", "site")
	l.client.gets("tcp", "192.0.2.1:2201", green+" 7000")

	blue = home.startService("blue", "site")
	returned := cause.PortPin + " " + server.name + ":2201/tcp"
	server.findsExactly("--all-nodes", returned)
	fix := home.findsExactly("", returned).Items[0].Mend
	l.client.gets("tcp", "192.0.2.1:2201", green+" 7000")
	if status, _ := server.run("status"); !strings.Contains(status, "its former target") { // A warning is an exit code.
		server.t.Errorf("status does not warn:\n%s", status)
	}
	server.refuses(7, "--pin "+home.name+"/blue", "port", "add", "2201", "site:7000", "--pin", home.name)
	server.refuses(4, "--pin "+home.name+"/blue", "port", "add", "2201", "site:7000", "--pin", server.name)
	server.refuses(4, "no node", "port", "add", "2201", "site:7000", "--pin", "shed")
	server.refuses(2, "--pin is empty", "port", "add", "2201", "site:7000", "--pin", "")

	for _, choice := range []struct{ project, id string }{{"green", green}, {"blue", blue}} {
		server.typePin(fix, home.name+"/"+choice.project)
		l.client.gets("tcp", "192.0.2.1:2201", choice.id+" 7000")
		server.findsExactly("--all-nodes")
	}
	server.wantListed(l.client.address, "port", "ls")
}

// projectsOverlapUnseen lets the machine at home pin a port while the listener's agent, which is also the leader, is stopped.
func (l pinLab) projectsOverlapUnseen() {
	server, home := l.server, l.home
	blue := home.startService("blue", "files")
	server.forward("2202", "files:7000")
	if err := server.stopAgent(syscall.SIGTERM); err != nil {
		server.t.Fatal(err)
	}
	green := home.startService("green", "files")
	home.eventually("the machine at home pins the port", func() error {
		var saved struct{ Directory forwards.Directory }
		err := atomicfile.ReadJSON(filepath.Join(home.dir, "data", forwards.File), &saved)
		if d := saved.Directory; err == nil && d.PinOf(d.Ports[1]).Project != "blue" {
			err = fmt.Errorf("the histories are %+v", d.Histories)
		}
		return err
	})
	home.removeService(blue)
	server.returns()
	server.wantListed("the port is pinned to service files of project blue", "port", "ls")
	server.eventually("the pins are replicated", func() error { return server.hasReplicatedPin(home.name) })
	server.typePin(server.cli("port", "ls", "-o", "wide"), home.name)
	l.client.gets("tcp", "192.0.2.1:2202", green+" 7000")
}

// replaceHome replaces the machine at home by one with another name.
func (l pinLab) replaceHome(spare *machine) {
	server, home := l.server, l.home
	server.refuses(2, "port 2201/tcp of node "+server.name+", which stays pinned to service site", "node", "rm", home.name, "--force")
	home.powerOff()
	spare.startAgent()
	token := writeConfig(server.t, server.token("--replace", home.name))
	joined := spare.cli("cluster", "join", "192.0.2.1", "--token-file", token, "--replace", home.name, "-o", "json")
	spare.awaitReady()
	blue := spare.startService("blue", "site")
	server.wantListed("that node is no longer a member", "port", "ls")
	server.typePin(joined, spare.name)
	l.client.gets("tcp", "192.0.2.1:2201", blue+" 7000")
}
