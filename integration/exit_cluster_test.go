package integration

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/procfs"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/wait"
)

// The addresses of an exitCluster.
const (
	exitAddress      = "192.0.2.1"
	homePublic       = "192.0.2.10"
	homeLAN          = "192.168.1.12"
	homeIPv6         = "2001:db8:10:1::12"
	recipientAddress = "192.0.2.77"
	recipientIPv6    = "2001:db8:77::1"
)

const (
	// sendInterval is the time between the datagrams of a lasting flow. A leak that lasts longer is seen.
	sendInterval = wait.Slowdown * 10 * time.Millisecond
	// controlInterval replaces sendInterval for the senders without an exit, whose packets only have to arrive.
	controlInterval = 10 * sendInterval
	// countInterval is the pause between two readings of the recipient's counters, each of which starts a process.
	countInterval = 100 * time.Millisecond
)

// sender is a container at home that sends packets to the recipient from its first instruction on, and answers at port 7000.
type sender struct {
	name      string
	network   string // The name is Stellar's, and empty for a plain Docker network.
	port      int    // `probe send` uses this port and the next.
	published int    // This port of the home machine leads to port 7000.
	docker    bool
	ipv6      bool
	control   bool // The sender never gets an exit.
	inProxy   bool // The compose file also has the external network proxyNetwork.
}

func (s sender) script() string {
	interval := sendInterval
	if s.control {
		interval = controlInterval
	}
	return fmt.Sprintf("probe send %s %d %s %s & exec probe respond %s 7000", interval, s.port, recipientAddress, recipientIPv6, s.name)
}

// composeFile returns a project that has the sender as its only service.
func (s sender) composeFile() string {
	file := fmt.Sprintf(`services:
  %[1]s:
    container_name: %[1]s
    image: %[2]s
    pull_policy: never
    stop_signal: SIGKILL
    restart: always
    command: [sh, -c, %[3]q]
    ports: ["%[4]d:7000", "%[4]d:7000/udp"]
`, s.name, testx.ProbeName, s.script(), s.published)
	var networks []string
	if s.ipv6 {
		networks = append(networks, fmt.Sprintf("default: {enable_ipv6: true, ipam: {config: [{subnet: 'fd00:d:%d::/64'}]}}", s.port))
	}
	if s.inProxy {
		file += "    networks: [default, " + proxyNetwork + "]\n"
		networks = append(networks, proxyNetwork+": {external: true}")
	}
	return file + "networks: {" + strings.Join(networks, ", ") + "}\n"
}

// exitCluster is a public server and a home machine with Docker behind a NAT. The home has IPv6 too. A recipient on the
// internet counts the senders' packets by their source address.
type exitCluster struct {
	t      *testing.T
	in     *lab
	site   *lanSite
	server *node
	home   *node

	recipient *testx.NetNS
	counter   packetCounter
	checked   packetCounts // wantNoLeak has seen these packets.
	client    visitor      // It calls the published and forwarded ports.
	device    visitor      // It is on the home's LAN.

	routed   []sender // Their networks get the exit.
	others   []sender
	projects map[string]*composeDir // The key is the sender's name.
}

// newExitCluster starts the cluster and its senders. rpFilter is the home machine's net.ipv4.conf.all.rp_filter.
func newExitCluster(t *testing.T, rpFilter int) *exitCluster {
	in := newLab(t)
	b := &exitCluster{t: t, in: in, site: in.newSite(10), projects: map[string]*composeDir{}}
	b.server = in.newNode(nodeOptions{}).atPublic(1)
	// Docker 26 needs both settings to masquerade IPv6.
	withIPv6 := func(d *dockerd) { d.configure(`{"experimental": true, "ip6tables": true}`) }
	b.home = b.placeAtHome(in.newNode(nodeOptions{docker: debianDocker, prepareDocker: withIPv6, images: []testx.Image{testx.MustProbe(t)}}))
	b.home.host.Run(t, "sysctl", "-qw", fmt.Sprint("net.ipv4.conf.all.rp_filter=", rpFilter))
	b.addBystanders()

	b.server.startAgent()
	b.server.cli("cluster", "init", "--network", "10.64.0.0/12", "--ipv6", "--ipv6-prefix", clusterPrefix.String())
	b.home.startAgent()
	b.home.joinAt(b.server, exitAddress)
	b.server.cli("network", "create", "bots")
	b.home.followed("bots")

	connected := sender{name: "connected", network: "connected-default", port: 9000, published: 8000, docker: true, ipv6: true}
	managed := sender{name: "managed", network: "managed-default", port: 9010, published: 8001, docker: true}
	labelled := sender{name: "labelled", network: "default", port: 9020, published: 8002, ipv6: true}
	plain := sender{name: "plain", port: 9030, published: 8003, docker: true, ipv6: true, control: true}
	other := sender{name: "other", network: "bots", port: 9040, published: 8004, ipv6: true, control: true}
	b.routed, b.others = []sender{connected, managed, labelled}, []sender{plain, other}

	b.project(connected).plain("up", "-d")
	b.home.stellarDocker("connect", "connected_default")
	b.project(managed).compose("up", "-d")
	b.project(plain).plain("up", "-d")
	b.runLabelled(labelled)
	b.runLabelled(other)
	return b
}

// placeAtHome connects a machine to the site, by IPv4 and IPv6.
func (b *exitCluster) placeAtHome(m *node) *node {
	b.in.connectIPv6(b.site.router, "wan", b.site.port, "2001:db8:10::1", "2001:db8:10::/48")
	b.site.router.Run(b.t, "sh", "-ec", "sysctl -qw net.ipv6.conf.all.forwarding=1; ip address add 2001:db8:10:1::1/64 dev lan nodad")
	wireIPv4 := m.atSite(b.site, 12).wire
	addIPv6 := func() {
		m.host.Run(b.t, "sh", "-ec", "ip address add "+homeIPv6+"/64 dev eth0 nodad; ip -6 route add default via 2001:db8:10:1::1")
	}
	addIPv6()
	m.wire = func() {
		wireIPv4()
		addIPv6()
	}
	return m
}

// addBystanders adds the machines without Stellar.
func (b *exitCluster) addBystanders() {
	b.recipient = b.dualStackHost(77)
	b.counter = newPacketCounter(b.t, b.recipient, onArrival)
	// The recipient answers the lasting flows, so that conntrack treats them as established. An answer to a SYN could
	// arrive after its conntrack entry is gone, and the home's router or host would then send a reset.
	b.recipient.Run(b.t, "nft", "table inet quiet { chain in { type filter hook input priority 0; tcp dport 9000-9089 drop; }; }")
	b.server.background(b.recipient, probe, "respond", "recipient", "7000", "9000", "9010", "9020")

	b.client = visitor{b.t, b.dualStackHost(78), "192.0.2.78"}
	b.site.router.Run(b.t, "nft", "add rule ip home forwarded iifname wan meta l4proto { tcp, udp } th dport 8000-8009 dnat to "+homeLAN)

	b.device = visitor{b.t, b.site.newDevice(50), "192.168.1.50"}
	b.device.host.Run(b.t, "ip", "address", "add", "2001:db8:10:1::50/64", "dev", "eth0", "nodad")
	b.server.background(b.device.host, probe, "respond", "device", "7000")
}

// dualStackHost connects a machine with the addresses 192.0.2.HOST and 2001:db8:HOST::1.
func (b *exitCluster) dualStackHost(host int) *testx.NetNS {
	ns, address := testx.NewNetNS(b.t), fmt.Sprintf("2001:db8:%d::1", host)
	b.in.connectIPv6(ns, "eth0", b.in.connect(ns, "eth0", host), address, address+"/128")
	return ns
}

func (b *exitCluster) project(s sender) *composeDir {
	if b.projects[s.name] == nil {
		b.projects[s.name] = b.home.project(s.name, s.composeFile())
	}
	return b.projects[s.name]
}

// runLabelled starts a container of containerd, which has only Stellar's interface.
func (b *exitCluster) runLabelled(s sender) {
	labels := networked("network", s.network, "publish", fmt.Sprintf("%[1]d:7000,%[1]d:7000/udp", s.published))
	b.home.runContainer(testx.Run{ID: s.name, Image: testx.ProbeName, Labels: labels, Args: []string{"sh", "-c", s.script()}})
	b.home.containers = append(b.home.containers, s.name)
	b.home.await(s.name, "attached")
}

func (b *exitCluster) pidOf(s sender) int {
	b.t.Helper()
	if !s.docker {
		return b.home.pidOf(s.name)
	}
	var pid int
	b.home.eventually(s.name+" runs", func() (err error) {
		pid, err = strconv.Atoi(b.home.docker("inspect", "-f", "{{.State.Pid}}", s.name))
		if pid == 0 {
			return errors.Join(err, errors.New("the container has no process"))
		}
		return nil
	})
	return pid
}

// enter calls use with the network namespace of a sender.
func (b *exitCluster) enter(s sender, use func(*testx.NetNS)) {
	b.t.Helper()
	file, err := os.Open(fmt.Sprintf("/proc/%d/ns/net", b.pidOf(s)))
	if err != nil {
		b.t.Fatal(err)
	}
	defer file.Close()
	use(&testx.NetNS{Path: file.Name(), FD: int(file.Fd())})
}

// setExit types the command on the server for each routed network. It repeats the command while a slow node has not
// confirmed the setting.
func (b *exitCluster) setExit(node string) {
	b.t.Helper()
	for _, s := range b.routed {
		b.server.eventually("--exit "+node+" is in force for "+s.network, func() error {
			out, err := b.typeExit(s.network, node)
			if err == nil && strings.Contains(out, "warning") {
				return errors.New(out)
			}
			return err
		})
	}
}

// typeExit types the command on the server, and returns its output and its warnings.
func (b *exitCluster) typeExit(network, node string) (string, error) {
	return b.server.host.Output("env", b.server.addressEnv(), binary, "network", "set", network, "--exit", node)
}

// awaitSending waits until each sender has sent more datagrams, for about half a second. So a count of zero at the
// recipient does not come from a stalled or dead sender.
func (b *exitCluster) awaitSending(senders []sender) {
	b.t.Helper()
	const datagrams = float64(time.Second / 2 / sendInterval)
	goals := map[int]float64{}
	for _, s := range senders {
		pid := b.pidOf(s)
		goals[pid] = b.datagramsSent(pid) + datagrams
	}
	b.home.eventually("the senders send", func() error {
		for pid, goal := range goals {
			if sent := b.datagramsSent(pid); sent < goal {
				return fmt.Errorf("process %d has sent %v datagrams, want %v", pid, sent, goal)
			}
		}
		return nil
	})
}

// datagramsSent returns the number of IPv4 datagrams that the network namespace of a process has tried to send. It
// includes those that the lock inside the container drops.
func (b *exitCluster) datagramsSent(pid int) float64 {
	b.t.Helper()
	process, err := procfs.NewProc(pid)
	if err != nil {
		b.t.Fatal(err)
	}
	snmp, err := process.Snmp()
	if err != nil {
		b.t.Fatal(err)
	}
	return *snmp.Ip.OutRequests
}

// awaitArrivals waits until the recipient has counted new packets of each sender's lasting flow and of its new flows.
// The agent may need its periodic repair for that.
func (b *exitCluster) awaitArrivals(step, source string, senders ...sender) {
	b.t.Helper()
	before := b.counter.read()
	b.home.eventuallyAfter(time.Minute, step+": packets arrive from "+source, func() error {
		time.Sleep(countInterval)
		counts := b.counter.read().since(before)
		for _, s := range senders {
			if counts[packetKey{source, s.port}] == 0 || counts[packetKey{source, s.port + 1}] == 0 {
				return fmt.Errorf("the packets of %s since then, by source and port: %v", s.name, counts.to(s.port))
			}
		}
		return nil
	})
}

// awaitHomeAddresses waits until the senders' packets arrive from the home, by each family that they have.
func (b *exitCluster) awaitHomeAddresses(step string, senders ...sender) {
	b.t.Helper()
	b.awaitArrivals(step, homePublic, senders...)
	for _, s := range senders {
		if s.ipv6 {
			b.awaitArrivals(step, homeIPv6, s)
		}
	}
}

// newLeaks describes the packets of the routed senders that have arrived from any address but the exit's since the
// previous call.
func (b *exitCluster) newLeaks() (leaks []string) {
	b.t.Helper()
	counts := b.counter.read()
	added := counts.since(b.checked)
	b.checked = counts
	maps.DeleteFunc(added, func(a packetKey, _ int) bool { return a.source == exitAddress })
	for _, s := range b.routed {
		for a, packets := range added.to(s.port) {
			leaks = append(leaks, fmt.Sprintf("%d packets of %s from %s to port %d", packets, s.name, a.source, a.port))
		}
	}
	for a, packets := range added.to(echoPort) {
		leaks = append(leaks, fmt.Sprintf("%d packets of earlier connections from %s", packets, a.source))
	}
	return leaks
}

// wantNoLeak lets the senders send, and fails if a packet has bypassed the exit since the previous check.
func (b *exitCluster) wantNoLeak(step string) {
	b.t.Helper()
	b.awaitSending(b.routed)
	b.wantNoNewLeaks(step)
}

func (b *exitCluster) wantNoNewLeaks(step string) {
	b.t.Helper()
	if leaks := b.newLeaks(); len(leaks) > 0 {
		b.t.Errorf("%s: packets have bypassed the exit:\n%s", step, strings.Join(leaks, "\n"))
	}
}

// wantExit waits until the exit carries each routed sender's flows, and fails if a packet has bypassed it.
func (b *exitCluster) wantExit(step string) {
	b.t.Helper()
	b.awaitArrivals(step, exitAddress, b.routed...)
	b.wantNoLeak(step)
	b.t.Logf("%s: the exit works", step)
}
