package integration

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"syscall"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/testx"
)

const shortContactLimit = "[cluster]\ncontact-limit = \"10s\""

// dockerMemberships maps each way into a Stellar network to its flags for `docker run`.
var dockerMemberships = map[string][]string{
	"connected": {"--network", "apps"},
	"managed":   {"--network", "mesh"},
	"labelled":  {"--label", "stellar.io/network=true"},
}

// dockerHome is a public server and two machines of one home. For each of dockerMemberships, nas runs a database, and
// mini runs its client.
type dockerHome struct {
	t         *testing.T
	site      *lanSite
	server    *node
	mini, nas *node
	addresses map[string]string // of the databases, by name
	networks  map[string]string // likewise
}

func startDockerHome(t *testing.T) *dockerHome {
	in := newLab(t)
	h := &dockerHome{t: t, site: in.newSite(10), server: in.newNode(nodeOptions{}).atPublic(1)}
	h.addresses, h.networks = map[string]string{}, map[string]string{}
	h.mini = in.newNode(nodeOptions{docker: debianDocker, config: shortContactLimit}).atSite(h.site, 12)
	h.nas = in.newNode(nodeOptions{docker: debianDocker, config: shortContactLimit}).atSite(h.site, 13)
	h.nas.ownDisk()
	h.server.startAgent("--init")
	h.server.awaitReady()
	h.server.cli("network", "create", "mesh", "--docker")
	for _, m := range []*node{h.mini, h.nas} {
		m.startAgent()
		m.joinAt(h.server, "192.0.2.1")
		m.docker("network", "create", "apps")
		m.stellarDocker("connect", "apps")
	}
	for kind, flags := range dockerMemberships {
		h.mini.serveName("app-"+kind, flags...)
		db := "db-" + kind
		h.addresses[db] = h.nas.serveName(db, flags...)
		h.networks[db] = h.nas.endpointsOf(db)[0].Network
	}
	h.mini.takes("direct", h.nas)
	h.nas.takes("direct", h.mini)
	h.databasesAnswer()
	return h
}

// runNamed starts a Docker container that answers HTTP requests with its name.
func (b *node) runNamed(name string, flags ...string) {
	b.t.Helper()
	run := []string{"run", "-d", "--name", name, "--restart", "unless-stopped", "--stop-signal", "SIGKILL"}
	program := []string{testx.BusyboxName, "sh", "-c", "echo " + name + " >/tmp/index.html; exec httpd -f -h /tmp"}
	b.docker(slices.Concat(run, flags, program)...)
}

// serveName calls runNamed, and returns the container's Stellar address once it is attached.
func (b *node) serveName(name string, flags ...string) (address string) {
	b.t.Helper()
	b.runNamed(name, flags...)
	return b.awaitAttached(name)
}

// awaitAttached returns the Stellar address of a Docker container with one endpoint, once that endpoint is attached.
func (b *node) awaitAttached(name string) (address string) {
	b.t.Helper()
	b.eventually(name+" is attached", func() error {
		list := b.endpointsOf(name)
		if len(list) != 1 || list[0].State != "attached" {
			return fmt.Errorf("%+v", list)
		}
		address = list[0].Address.String()
		return nil
	})
	return address
}

// awaitRefusal waits until a Docker container is refused an address for the given reason.
func (b *node) awaitRefusal(name, reason string) {
	b.t.Helper()
	b.eventually(name+" is refused", func() error {
		list := b.endpointsOf(name)
		if len(list) != 1 || list[0].Address.IsValid() || !strings.Contains(list[0].Reason, reason) {
			return fmt.Errorf("%+v", list)
		}
		return nil
	})
	if n := b.interfaces(name); n != 1 {
		b.t.Errorf("%s has %d interfaces, want only Docker's", name, n)
	}
}

// awaitLeases waits until `stellar ipam check` finds no problem on the node, and counts want leases in its journal.
func (n *node) awaitLeases(want int) {
	n.t.Helper()
	n.eventually(fmt.Sprint(n.name, " has ", want, " sound leases"), func() error {
		report, err := n.checkOwnLeases()
		if err == nil && (report.Checked != want || len(report.Problems) > 0) {
			return fmt.Errorf("%+v", report)
		}
		return err
	})
}

func (n *node) checkOwnLeases() (report api.IpamReport, err error) {
	err = n.ask(func(ctx context.Context, c *client.Client) (err error) {
		report, err = c.CheckIpam(ctx, true)
		return err
	})
	return report, err
}

// databases runs a Docker command on all databases.
func (h *dockerHome) databases(command ...string) {
	h.t.Helper()
	h.nas.docker(append(command, slices.Sorted(maps.Keys(h.addresses))...)...)
}

// databasesAnswer waits until each client reaches its database, by name and at the database's first address.
func (h *dockerHome) databasesAnswer() {
	h.t.Helper()
	for kind := range dockerMemberships {
		db := "db-" + kind
		h.mini.prints("app-"+kind, "wget -qO- http://"+h.addresses[db], db)
		h.mini.prints("app-"+kind, "wget -qO- http://"+db, db)
		h.mini.prints("app-"+kind, h.lookUpScript(db), "named")
	}
}

// lookUpScript prints whether a database's full name resolves to its address. An unknown short name would go to the
// upstream resolvers, which never answer here.
func (h *dockerHome) lookUpScript(db string) string {
	name := db + "." + h.networks[db] + ".stellar.internal."
	return fmt.Sprintf("if nslookup -type=a %s 2>&1 | grep -qwF %s; then echo named; else echo unnamed; fi", name, h.addresses[db])
}

// databasesLookStopped waits until the databases have no endpoint and no name, but still have their leases.
func (h *dockerHome) databasesLookStopped() {
	h.t.Helper()
	h.nas.eventually("no endpoint is listed", func() error {
		list, err := h.nas.list()
		if len(list) > 0 {
			return fmt.Errorf("%+v", list)
		}
		return err
	})
	h.nas.awaitLeases(len(h.addresses))
	for kind := range dockerMemberships {
		h.mini.prints("app-"+kind, h.lookUpScript("db-"+kind), "unnamed")
	}
	findings := h.nas.checkOutput()
	for name, address := range h.addresses {
		if strings.Contains(findings, name) || strings.Contains(findings, address) {
			h.t.Errorf("check mentions the stopped container %s: %s", name, findings)
		}
	}
}

func (h *dockerHome) restartAgent() {
	h.t.Helper()
	_ = h.nas.stopAgent(syscall.SIGKILL) // The error is the signal.
	h.nas.startAgent()
	h.nas.eventually("the agent answers", func() error { _, err := h.nas.list(); return err })
}

// restartDatabasesInEveryWay expects the databases to keep their addresses while nas grants no lease.
func (h *dockerHome) restartDatabasesInEveryWay() {
	h.t.Log("docker restart")
	h.databases("restart")
	h.databasesAnswer()

	h.t.Log("the agent restarts while the databases run")
	h.restartAgent()
	h.databasesAnswer()

	h.t.Log("the agent restarts while the databases are stopped")
	h.databases("stop")
	h.databasesLookStopped()
	h.restartAgent()
	h.databasesLookStopped()
	h.databases("start")
	h.databasesAnswer()

	h.reboot()
}

// reboot cuts the power of nas, and expects the databases at their addresses afterwards.
func (h *dockerHome) reboot() {
	h.t.Log("a power failure")
	h.nas.powerOff()
	h.nas.powerOnWithDocker(false)
	h.databasesAnswer()
}

// TestFaultDockerKeepsAddresses restarts Docker containers by a reboot, while their home is cut from its server, and
// while their node's disk is full.
func TestFaultDockerKeepsAddresses(t *testing.T) {
	t.Parallel()
	h := startDockerHome(t)
	h.reboot()
	h.outlastContactLimit()
	h.outlastFullDisk()
}

// outlastContactLimit cuts the home from its server. All databases run afterwards.
func (h *dockerHome) outlastContactLimit() {
	t := h.t
	t.Log("the home is cut from its server")
	h.site.router.Run(t, "nft", "table ip outage { chain cut { type filter hook forward priority 0; oifname wan drop; iifname wan drop; }; }")
	h.nas.awaitStatus("no contact with a leader for")
	h.restartDatabasesInEveryWay()

	t.Log("a recreated container gets no address")
	h.nas.docker("rm", "-f", "db-connected")
	h.nas.runNamed("db-connected", dockerMemberships["connected"]...)
	h.nas.awaitRefusal("db-connected", "no contact with a leader for")
	h.nas.docker("stop", "db-managed")
	h.nas.awaitLeases(3)

	t.Log("the outage ends")
	h.site.router.Run(t, "nft", "delete table ip outage")
	if got, want := h.nas.awaitAttached("db-connected"), h.addresses["db-connected"]; got != want {
		t.Errorf("the recreated container has %s, and its predecessor had %s", got, want)
	}
	h.nas.awaitLeases(2)
	h.nas.docker("start", "db-managed")
	h.databasesAnswer()
	h.server.findsExactly("--all-nodes")
}

// outlastFullDisk fills the disk of the agent's data directory. The journal's last block still has room.
func (h *dockerHome) outlastFullDisk() {
	h.t.Log("the disk is full")
	h.nas.spoilDisk(false)
	h.restartDatabasesInEveryWay()

	h.t.Log("the disk has room again")
	h.nas.docker("rm", "-f", "db-connected")
	h.nas.docker("stop", "db-managed")
	h.nas.healDisk()
	h.nas.awaitLeases(1)
	h.server.findsExactly("--all-nodes")
}

// TestFaultDockerRemovedMeanwhile removes a node by force while it is cut off, and gives its subnet to a node on the same
// LAN. The removed node's containers keep their addresses until it learns of the removal, but reach no member.
func TestFaultDockerRemovedMeanwhile(t *testing.T) {
	t.Parallel()
	const subnet = "172.16.0.128/25"
	in := newLab(t)
	site := in.newSite(10)
	server, heir := in.newNode(nodeOptions{}).atPublic(1), in.newNode(nodeOptions{}).atSite(site, 12)
	nas := in.newNode(nodeOptions{docker: debianDocker, config: shortContactLimit}).atSite(site, 13)
	server.startAgent()
	server.cli("cluster", "init", "--network", "172.16.0.0/24", "--subnet-prefix", "25")
	server.awaitReady()
	nas.startAgent()
	nas.joinAt(server, "192.0.2.1")
	doubled := nas.serveName("db", dockerMemberships["labelled"]...)
	nas.serveName("paused", dockerMemberships["labelled"]...)
	serveByCtr(server, "client", networked())
	clientAddress := server.await("client", "attached").Address
	callsClient := "nc -w 3 " + clientAddress + " 80 </dev/null"
	nas.prints("db", callsClient, "client ")

	site.router.Run(t, "nft", "table ip outage { chain cut { type filter hook forward priority 0; ip saddr 192.168.1.13 drop; }; }")
	nas.awaitStatus("no contact with a leader for")
	nas.docker("stop", "db", "paused")
	server.eventually("nas is removed", func() error {
		_, err := server.run("node", "rm", "-y", "--force", nas.name)
		return err
	})
	server.cli("ipam", "release", "-y", subnet)
	heir.startAgent()
	heir.joinAt(server, "192.0.2.1")
	serveByCtr(heir, "heir", map[string]string{"stellar.io/network": "true", "stellar.io/ip": doubled})
	serveByCtr(heir, "neighbour", networked())
	neighbour := heir.await("neighbour", "attached").Address

	t.Log("nas can send tunnel packets again, but cannot learn of its removal")
	site.router.Run(t, "nft", "insert rule ip outage cut meta l4proto udp accept")
	nas.docker("start", "db")
	if got := nas.awaitAttached("db"); got != doubled {
		t.Fatalf("db has %s, want %s", got, doubled)
	}
	onlyHeirIsReached := func() {
		t.Helper()
		server.awaitPacket("client", doubled)
		for caller, m := range map[string]*node{"client": server, "neighbour": heir} {
			m.eventually(caller+" reaches the heir", func() error {
				out, err := m.exec(caller, "probe", "call", doubled+":80")
				if err == nil && !strings.HasPrefix(out, "heir ") {
					t.Errorf("%s reaches %q at %s", caller, out, doubled)
				}
				return err
			})
		}
		if reached := nas.answered("db", clientAddress, neighbour); len(reached) > 0 {
			t.Errorf("the removed node's container reaches %v", reached)
		}
	}
	onlyHeirIsReached()

	t.Log("nas learns of its removal")
	site.router.Run(t, "nft", "delete table ip outage")
	nas.awaitStatus("removed from the cluster")
	onlyHeirIsReached()
	nas.docker("restart", "db", "paused")
	nas.awaitRefusal("db", "removed")
	nas.awaitRefusal("paused", "removed")
}

// interfaces returns the number of a container's interfaces, without the loopback.
func (b *node) interfaces(name string) int {
	return len(strings.Split(b.docker("exec", name, "ip", "-4", "-o", "addr"), "\n")) - 1
}

// answered returns the hosts that answer a ping from a container. It needs no agent.
func (b *node) answered(container string, hosts ...string) []string {
	script := "for host; do timeout 1 ping -c1 $host >/dev/null 2>&1 && echo $host & done; wait"
	return slices.Sorted(slices.Values(strings.Fields(b.docker(append([]string{"exec", container, "sh", "-c", script, "sh"}, hosts...)...))))
}

// serveByCtr starts a container of a node's containerd that answers on port 80 with its id.
func serveByCtr(n *node, id string, labels map[string]string) {
	n.t.Helper()
	n.runContainer(testx.Run{ID: id, Image: testx.ProbeName, Labels: labels, Args: []string{"probe", "respond", id, "80"}})
	n.await(id, "attached")
}
