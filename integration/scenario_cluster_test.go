package integration

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/scenario"
	"stellar.io/stellar/internal/testx/wait"
)

// scenarioCluster is a scenario.World on real parts. Its slices have the model's indices.
type scenarioCluster struct {
	t     *testing.T
	seed  uint64
	world *scenario.World
	build string // the agents' program; "": this version

	internet     *lab
	hosts        int // addresses given out
	sites        []*scenarioSite
	nodes        []*scenarioNode
	containers   []scenarioContainer
	laptop       *laptop
	laptopPublic netip.Addr // its address outside the tunnel

	exported   string // the routes that the infrastructure router has
	backupFile string
	inBackup   []int // the members that it knows at their present address

	firstDifference atomic.Pointer[error]
}

type scenarioNode struct {
	*node
	hostNumber   int          // on its switch
	neighbor     *testx.NetNS // on its second link, if it has one
	guest        netnsRef     // on the default bridge of its Docker, if that has one
	guestAddress netip.Addr
	firewalls    *firewalls  // once it has run ufw or iptables
	project      *composeDir // once it has run compose
	runsTarget   bool        // the target of its external service was started
}

// buildSites builds the sites and starts agents that belong to no cluster yet.
func (c *scenarioCluster) buildSites() {
	w := c.world
	c.nodes, c.containers = make([]*scenarioNode, len(w.Nodes)), make([]scenarioContainer, len(w.Containers))
	c.startInternet()
	for i, s := range w.Sites {
		c.sites = append(c.sites, c.newSite(s))
		c.connectRouterIPv6(i)
	}
	for i := range w.Nodes {
		c.install(i, c.newHost())
		if w.Kind(i) == scenario.Cloud {
			c.switchOf(w, i).forwardTo(c.nodes[i].hostNumber)
		}
	}
}

// install puts a fresh machine in a node's place and starts its agent.
func (c *scenarioCluster) install(node, hostNumber int) {
	n := c.world.Nodes[node]
	o, m := nodeOptions{mode: n.Mode, build: c.build}, &scenarioNode{hostNumber: hostNumber}
	if c.world.Kind(node) == scenario.Routed {
		o.config = fmt.Sprintf("[routes]\nrouter = %q", c.switchOf(c.world, node).prefix+".1")
	}
	if n.Nerdctl {
		o.version, o.through = testx.VersionForNerdctl(), holdOwnFolders(c.t)
	}
	var daemon *dockerd
	if n.Docker {
		daemon = newDockerd(c.t)
		o.through, o.config = holdOwnFolders(c.t), daemon.agentConfig()+"\n"+o.config
	}
	if n.FastPath {
		o.config = fastPathConfig + o.config
	}
	if n.SecondLink {
		m.neighbor = testx.NewNetNS(c.t)
	}
	m.node = c.internet.newNode(o)
	m.ownDisk()
	m.name, m.resolvConf = n.Name, writeConfig(c.t, "nameserver "+routerAddress)
	if n.Nerdctl {
		m.nerdctl = testx.Nerdctl(c.t)
		m.env = m.userEnv(m.nerdctl)
	}
	if n.Docker {
		m.useDocker(daemon)
	}
	if n.Docker && !c.world.Bridges {
		m.daemon.start(m.node, "--bridge=none", "--iptables=false", "--ip6tables=false", "--ip-forward=false", "--live-restore")
		m.daemon.load(testx.MustProbe(c.t))
	}
	c.nodes[node] = m
	c.configureHost(c.world, node)
	if c.world.HasBridges(node) {
		m.useResolver(routerAddress)
		m.daemon.load(testx.MustProbe(c.t))
	}
	m.startAgent()
}

// do runs the node's nerdctl or Docker.
func (m *scenarioNode) do(args ...string) (string, error) {
	if m.daemon != nil {
		return m.daemon.do(args...)
	}
	r := m.runProgram(m.nerdctl, args...)
	if r.code != 0 {
		return "", fmt.Errorf("nerdctl %s: %v", strings.Join(args, " "), r)
	}
	return r.stdout, nil
}

// pid returns the process of a container of nerdctl or Docker, 0 if it does not run.
func (m *scenarioNode) pid(name string) int {
	if m.daemon == nil {
		return m.nerdctlPID(name)
	}
	out, _ := m.daemon.do("inspect", "-f", "{{.State.Pid}}", name) // empty after an error
	pid, _ := strconv.Atoi(out)
	return pid
}

// holdOwnFolders keeps the mounts of ownFolders in a process of their own, so that they outlive a
// containerd. It returns the command that enters them.
func holdOwnFolders(t *testing.T) []string {
	need.Programs(t, "unshare", debianPlugins+"/host-local")
	if err := cniPlugins(); err != nil {
		t.Fatal(err)
	}
	holder := exec.Command("unshare", "-m", "sh", "-c", ownFolders, t.TempDir(), "sleep", "infinity")
	if err := holder.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = holder.Process.Kill() // it may have failed
		_ = holder.Wait()         // the error is the signal
	})
	pid := strconv.Itoa(holder.Process.Pid)
	wait.Until(t, "the private folders are mounted", func() error {
		_, err := os.Stat("/proc/" + pid + "/root" + ownFoldersMarker)
		return err
	})
	return []string{"nsenter", "--target", pid, "--mount", "--root", "--wd", "--"}
}

// form types the commands that make the first world.
func (c *scenarioCluster) form() {
	w, first := c.world, c.nodes[0]
	allowFrom := func(n scenario.Network) []string {
		if n.AllowFrom == "none" { // That is the default.
			return nil
		}
		return []string{"--allow-from", n.AllowFrom}
	}
	first.cli(append([]string{"cluster", "init", "--network", testRange}, allowFrom(w.Networks[0])...)...)
	first.awaitReady()
	first.cli("cluster", "set", "encrypt=remote") // The model counts the switches of publicPrefixes as the sites' own.
	early := w.Backup != nil && !w.Backup.Equal(w.Settings)
	if early {
		c.backupFile, c.inBackup = first.backup(), []int{0}
	}
	for _, node := range w.Members()[1:] {
		c.join(w, node)
	}
	for _, n := range w.Networks[1:] {
		if n.Project {
			continue
		}
		first.cli(append([]string{"network", "create", n.Name, "--internal=" + strconv.FormatBool(n.Internal), "--docker=" + strconv.FormatBool(n.Docker == scenario.Managed), "--timeout", wait.Timeout.String()}, allowFrom(n)...)...)
	}
	for _, g := range w.Grants {
		c.changeGrant(first, "allow", g)
	}
	if w.Laptop.ID != 0 {
		c.addLaptop(w)
	}
	if w.Encrypt {
		first.cli("cluster", "set", "encrypt=always", "--timeout", wait.Timeout.String())
	}
	if w.IPv6 {
		c.switchIPv6(first, true)
	}
	for _, node := range w.Members() {
		c.connectNetworks(node)
		c.startContainers(node, w.Namesake())
	}
	if w.Forward.Open {
		c.changeForward(first, w, w.Forward)
	}
	for _, f := range w.FixedForwards {
		c.changeForward(first, w, f)
	}
	if w.Namesake() >= 0 {
		c.startContainer(w.Namesake())
	}
	if w.Exit.Set {
		c.changeExit(first, w)
	}
	c.awaitVoters(w)
	if w.Backup != nil && !early {
		c.backupFile, c.inBackup = first.backup(), w.Members()
	}
}

// joinFlags returns the arguments with which a node joins a server, with a new token.
func (c *scenarioCluster) joinFlags(w *scenario.World, node int, tokenFlags ...string) []string {
	var flags []string
	if w.Nodes[node].Follow && !w.Nodes[node].Server {
		tokenFlags, flags = append(tokenFlags, "--role", "node"), []string{"--follow"}
	}
	server := w.Members(w.IsServer, func(n int) bool { return n != node })[0]
	return append(flags, c.addressFor(w, server, node), "--yes", "--token-file", writeConfig(c.t, c.nodes[server].token(tokenFlags...)))
}

func (c *scenarioCluster) join(w *scenario.World, node int) {
	c.nodes[node].cli(append([]string{"cluster", "join"}, c.joinFlags(w, node)...)...)
	c.nodes[node].awaitReady()
}

// awaitVoters waits until three servers vote, where the model counts on that.
func (c *scenarioCluster) awaitVoters(w *scenario.World) {
	if len(w.Members(w.IsServer)) < 3 {
		return
	}
	c.nodes[0].eventually("three servers vote", func() error {
		out, err := c.nodes[0].run("raft", "peers", "-o", "json")
		if voters := len(voterPattern.FindAllString(out, -1)); voters < 3 {
			return errors.Join(err, errors.New(out))
		}
		return nil
	})
}

func (c *scenarioCluster) changeGrant(server *scenarioNode, verb string, g scenario.Grant) {
	args := []string{"network", verb, c.world.Networks[g.From].Name, c.world.Networks[g.To].Name, "--yes", "--timeout", wait.Timeout.String()}
	if g.Port != "" {
		args = append(args, "--port", g.Port)
	}
	server.cli(args...)
}

// changeForward adds or removes a forwarded port of w, or changes its allow-list.
func (c *scenarioCluster) changeForward(server *scenarioNode, w *scenario.World, f scenario.Forward) {
	port, node := map[scenario.PortKind]string{
		scenario.PortUDP: "%d/udp", scenario.PortRange: "%d-" + strconv.Itoa(f.Port+1), scenario.PortPrivate: "private:%d", scenario.PortLoopback: "127.0.0.1:%d",
	}[f.Kind], "--node="+w.Nodes[f.Node].Name
	port = fmt.Sprintf(cmp.Or(port, "%d"), f.Port)
	if !f.Open {
		if f.Kind != scenario.PortUDP {
			port += "/tcp"
		}
		server.cli("port", "rm", port, node, "--timeout", wait.Timeout.String())
		return
	}
	target := w.ForwardedName(f)
	if f.Port != scenario.FirstPort {
		target += fmt.Sprint(":", scenario.FirstPort)
	}
	args := []string{port, target, "--network", w.Networks[f.Network].Name, node}
	if w.IsExternal(f.Container) {
		args = append(args, "--masquerade")
	}
	if f.Clients != scenario.NoList || c.world.Forward.Clients != scenario.NoList {
		list := map[scenario.AllowList]string{scenario.NoList: "any", scenario.OnlyStranger: routerAddress}[f.Clients]
		args = append(args, "--allow-from", cmp.Or(list, string(f.Clients)))
	}
	server.forward(args...)
}

func laptopName(w *scenario.World) string { return fmt.Sprint("laptop", w.Laptop.ID) }

func (c *scenarioCluster) addLaptop(w *scenario.World) {
	host, via := testx.NewNetNS(c.t), w.Laptop.Via
	number := c.newHost()
	c.internet.connect(host, "eth0", number)
	c.laptopPublic = netip.MustParseAddr(fmt.Sprint("192.0.2.", number))
	host.Run(c.t, "ip", "link", "set", "eth0", "gso_max_segs", "1")
	args := []string{"client", "add", laptopName(w), "--via", w.Nodes[via].Name}
	if w.Kind(via) == scenario.Cloud {
		args = append(args, "--endpoint", c.publicAddress(w, via)+":9640")
	}
	var config string
	c.nodes[0].eventually("a client is added", func() (err error) { // once its node has published a key
		config, err = c.nodes[0].run(args...)
		return err
	})
	c.laptop = newLaptop(c.t, host, config)
}
