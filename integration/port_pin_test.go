//go:build release

package integration

import (
	"errors"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/testx"
)

// startService starts a compose project's service, whose container answers at port 7000 with the returned ID.
func (m *node) startService(project, service string) (id string) {
	m.t.Helper()
	id = unique(project + "-" + service)
	labels := networked()
	labels["com.docker.compose.project"], labels["com.docker.compose.service"] = project, service
	m.runContainer(testx.Run{ID: id, Image: testx.ProbeName, Labels: labels, Args: []string{"probe", "respond", id, "7000"}})
	return id
}

func (m *node) removeService(id string) {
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
	server, home *node
	client       visitor
}

// TestPortIsMovedOnlyByPin types the fixes of the findings about pins.
func TestPortIsMovedOnlyByPin(t *testing.T) {
	t.Parallel()
	in := newLab(t)
	server, spare := in.newNode(nodeOptions{}).atPublic(1), in.newNode(nodeOptions{}).atPublic(2)
	home := in.newNode(nodeOptions{}).atSite(in.newSite(10), 12)
	server.startAgent()
	server.cli("cluster", "init", "--yes")
	home.startAgent()
	home.joinAt(server, "192.0.2.1")
	lab := pinLab{server, home, in.newVisitor(77)}
	lab.namesakeWaitsForPin()
	lab.targetIsReplacedUnseen()
	lab.restoresExactly()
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

// namesakeWaitsForPin stops a port's target, and types both fixes of the finding.
func (l pinLab) namesakeWaitsForPin() {
	server, home := l.server, l.home
	blue := home.startService("blue", "site")
	server.forward("2201", "site:7000", "--allow-from", l.client.address)
	green := home.startService("green", "site")
	home.replicated(green)
	l.client.gets("tcp", "192.0.2.1:2201", blue+" 7000")
	server.refuses(7, "--pin "+home.name+"/blue", "port", "add", "2209", "site:7000")
	server.refuses(7, "--pin "+home.name+"/blue", "port", "add", "2201", "site:7000", "--pin", home.name)
	server.refuses(4, "--pin "+home.name+"/blue", "port", "add", "2201", "site:7000", "--pin", server.name)
	server.refuses(4, "no node", "port", "add", "2201", "site:7000", "--pin", "shed")
	server.refuses(2, "--pin is empty", "port", "add", "2201", "site:7000", "--pin", "")

	home.typeCtr("ctr task kill -s KILL " + blue)
	listed := server.name + " 2201/tcp"
	home.awaitPort(listed, "", cause.PortForward)
	server.awaitPort(listed, "", cause.PortForward)
	ports, err := server.forwardedPorts()
	if err != nil {
		server.t.Fatal(err)
	}
	fix := ports[listed].Problem.Mend
	l.client.getsNothing("tcp", "192.0.2.1:2201")
	_, start, _ := strings.Cut(fix, "to start the target, type on node "+home.name+": `")
	home.typeCtr(strings.TrimSuffix(start, "`"))
	l.client.gets("tcp", "192.0.2.1:2201", blue+" 7000")

	server.typePin(fix, home.name+"/green")
	l.client.gets("tcp", "192.0.2.1:2201", green+" 7000")
	server.wantListed(l.client.address, "port", "ls")
	home.removeService(green)
	server.forward("2201", "site:7000", "--pin", home.name+"/blue")
}

// typeCtr runs commands of ctr, which may be joined by &&, on the machine's containerd.
func (m *node) typeCtr(line string) {
	m.t.Helper()
	for command := range strings.SplitSeq(line, " && ") {
		args, isCtr := strings.CutPrefix(command, "ctr ")
		if !isCtr {
			m.t.Fatalf("%q is no command of ctr", command)
		}
		if out, err := m.containerd.Ctr(strings.Fields(strings.Replace(args, " -d ", " -d --null-io ", 1))...); err != nil {
			m.t.Fatalf("%s: %v\n%s", command, err, out)
		}
	}
}

// targetIsReplacedUnseen replaces a port's target by a namesake while the listener's agent, which is also the leader, is
// stopped. The listener's kernel still sends the visitors to the machine at home.
func (l pinLab) targetIsReplacedUnseen() {
	server, home := l.server, l.home
	blue := home.startService("blue", "files")
	server.forward("2202", "files:7000")
	if err := server.stopAgent(syscall.SIGTERM); err != nil {
		server.t.Fatal(err)
	}
	home.removeService(blue)
	home.startService("green", "files")
	home.eventually("the machine at home has applied the change", func() error {
		out, err := home.run("endpoint", "ls")
		if err == nil && !strings.Contains(out, "green-files") {
			err = errors.New(out)
		}
		return err
	})
	l.client.getsNothing("tcp", "192.0.2.1:2202")
	server.returns()
	server.wantListed("running under that name: service files of project green", "port", "ls")
	l.client.getsNothing("tcp", "192.0.2.1:2202")
}

// restoresExactly moves a port after a snapshot. Only an exact restore undoes the move.
func (l pinLab) restoresExactly() {
	server, home := l.server, l.home
	snapshot := server.t.TempDir() + "/snapshot"
	server.cli("raft", "snapshot", "save", snapshot)
	server.typePin(server.cli("port", "ls", "-o", "wide"), home.name+"/green")
	server.cli("raft", "snapshot", "restore", snapshot, "--yes")
	server.awaitPort(server.name+" 2202/tcp", home.name, "")
	server.cli("raft", "snapshot", "restore", snapshot, "--exact", "--yes")
	server.awaitPort(server.name+" 2202/tcp", "", cause.PortForward)
	l.client.getsNothing("tcp", "192.0.2.1:2202")
	server.eventually("the reclaim ends", func() error { _, err := server.run("cluster", "end-reclaim", "--yes"); return err })
}

// replaceHome replaces the machine at home by one with another name, which inherits the port.
func (l pinLab) replaceHome(spare *node) {
	server, home := l.server, l.home
	server.refuses(2, "port 2201/tcp of node "+server.name+", service site of project blue", "node", "rm", home.name, "--force")
	home.powerOff()
	spare.startAgent()
	token := writeConfig(server.t, server.token("--replace", home.name))
	spare.cli("cluster", "join", "192.0.2.1", "--token-file", token, "--replace", home.name)
	spare.awaitReady()
	blue := spare.startService("blue", "site")
	l.client.gets("tcp", "192.0.2.1:2201", blue+" 7000")
}
