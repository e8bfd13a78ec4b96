package integration

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"golang.zx2c4.com/wireguard/wgctrl"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"stellar.io/stellar/internal/testx/scenario"
	"stellar.io/stellar/internal/testx/wait"
)

var voterPattern = regexp.MustCompile(`"voter": true`)

// cause lets an event happen, and types what the manual asks of the user then. c.world is the
// world before it, and next that after it.
func (c *scenarioCluster) cause(e scenario.Event, next *scenario.World) {
	m := c.nodes[e.Node]
	switch e.Kind {
	case scenario.PowerOff:
		c.powerOff(e.Node)
	case scenario.LineDown:
		c.filterLine(e.Node, "")
	case scenario.BlockUDP:
		c.filterLine(e.Node, "meta l4proto udp")
	case scenario.StopAgent:
		c.must(m.stopAgent(syscall.SIGTERM))
	case scenario.StopContainerd:
		c.must(m.containerd.Stop())
	case scenario.Repair:
		c.repair(c.world.Fault)
	case scenario.Recreate:
		c.removeContainer(e.Container)
		c.startContainer(e.Container)
	case scenario.ToggleExternalPort:
		c.startExternal(next, e.Container)
	case scenario.Attach, scenario.Detach:
		verb, _, _ := strings.Cut(string(e.Kind), " ")
		name, network := next.Containers[e.Container].Name, next.Networks[e.Network].Name
		if next.Containers[e.Container].Client == scenario.DockerBridge {
			m.daemon.docker("network", map[string]string{"attach": "connect", "detach": "disconnect"}[verb], network, name)
		} else {
			m.cli("endpoint", verb, name, "--network", network, "--yes", "--timeout", wait.Timeout.String())
		}
		c.findContainer(next, e.Container)
	case scenario.RestartAgent:
		c.must(m.stopAgent(syscall.SIGTERM))
		m.startAgent()
	case scenario.KillAgent:
		_ = m.stopAgent(syscall.SIGKILL) // the error is the signal
		m.startAgent()
	case scenario.RestartContainerd:
		c.must(m.containerd.Restart())
	case scenario.Reboot:
		c.powerOff(e.Node)
		c.powerOn(e.Node)
	case scenario.FullDisk, scenario.ReadOnlyDisk:
		c.powerOff(e.Node)
		m.spoilDisk(e.Kind == scenario.ReadOnlyDisk)
		c.powerOn(e.Node)
	case scenario.FlushFirewall:
		c.loadFirewall(e.Node)
	case scenario.RestoreFirewall:
		c.restoreFirewall(e.Node)
	case scenario.NewLease, scenario.NewPublicAddress, scenario.RebootElsewhere, scenario.Move:
		c.changeAddress(e, next)
	case scenario.DamageStore:
		c.damageStore(e.Node)
	case scenario.DamageJournal:
		_ = m.stopAgent(syscall.SIGKILL) // the error is the signal
		m.mayLog = "level=ERROR"
		m.spoil("journal", "STLRJRNL")
		m.startAgent()
	case scenario.Restore, scenario.RestoreElsewhere:
		c.restore(e, next)
	case scenario.Rejoin:
		c.rejoin(e.Node, next)
	case scenario.Replace:
		c.replace(e.Node, next)
	case scenario.Upgrade:
		c.upgrade(e.Node)
	default:
		c.administer(e, next)
	}
	if next.Fault.Kind == "" {
		c.awaitVoters(next)
	}
}

func (c *scenarioCluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// administer types the commands that need a server: on the event's node if that is one.
func (c *scenarioCluster) administer(e scenario.Event, next *scenario.World) {
	w, name := c.world, c.world.Nodes[e.Node].Name
	servers := w.Members(w.IsServer, w.Connected)
	server := c.nodes[servers[max(0, slices.Index(servers, e.Node))]]
	timeout := "--timeout=" + wait.Timeout.String()
	switch e.Kind {
	case scenario.Join:
		c.join(next, e.Node)
		c.connectNetworks(e.Node)
		c.startContainers(e.Node)
	case scenario.Promote:
		c.promote(server, e.Node)
	case scenario.Leave:
		for _, i := range c.containersOn(e.Node) {
			c.removeContainer(i)
		}
		c.nodes[e.Node].eventually("the node leaves", func() error { // once the addresses are released
			_, err := c.nodes[e.Node].run("cluster", "leave", "--yes")
			return err
		})
	case scenario.Remove:
		c.powerOff(e.Node)
		c.nodes[0].cli("node", "rm", name, "--force", "--dead", "--yes", timeout)
	case scenario.ChangeGrant:
		c.changeGrant(server, map[bool]string{true: "allow", false: "deny"}[slices.Contains(next.Grants, e.Grant)], e.Grant)
	case scenario.SetAllowFrom:
		server.cli("network", "set", w.Networks[e.Network].Name, "--allow-from", e.AllowFrom, timeout)
	case scenario.ToggleEncrypt:
		server.cli("cluster", "set", map[bool]string{true: "encrypt=always", false: "encrypt=remote"}[next.Encrypt], timeout)
	case scenario.ToggleIPv6:
		c.switchIPv6(server, next.IPv6)
	case scenario.ToggleForward, scenario.SetAllowList:
		c.changeForward(server, next, next.Forward)
	case scenario.ToggleExit:
		c.changeExit(server, next)
	case scenario.AddLaptop:
		c.addLaptop(next)
	case scenario.RemoveLaptop:
		server.cli("client", "rm", laptopName(w), "--yes", timeout)
	case scenario.MakeBackup:
		c.backupFile, c.inBackup = server.backup(), w.Members()
	default:
		c.t.Fatalf("unknown event %q", e.Kind)
	}
}

// promote expects a refusal for a node behind a NAT. Beside a single voter the command reports an
// error although the node becomes a server (docs/internals/cluster.md), so the role decides.
func (c *scenarioCluster) promote(server *scenarioNode, node int) {
	name := c.world.Nodes[node].Name
	_, err := server.run("raft", "promote", name)
	if !c.world.CanServe(node) {
		if err == nil {
			c.t.Fatalf("node %s is promoted, although it is behind a NAT", name)
		}
		return
	}
	server.eventually(name+" is a server", func() error {
		if out, _ := server.run("raft", "peers", "-o", "name"); !slices.Contains(strings.Fields(out), name) {
			return fmt.Errorf("the peers are %q after: %w", out, err)
		}
		return nil
	})
}

func (c *scenarioCluster) powerOff(node int) {
	c.nodes[node].powerOff()
	if c.world.HasBridges(node) {
		m := c.nodes[node]
		// A real reboot resets this sysctl, which Docker has set. Otherwise the host would forward its neighbor's probes
		// to the internet until the agent runs.
		m.host.Run(c.t, "sysctl", "-qw", "net.ipv4.ip_forward=0")
		c.must(syscall.Kill(m.pid(guestName), syscall.SIGKILL))
		defer m.stopDocker()
		defer m.eventually("Docker has seen its containers end", func() error { // containerd keeps their tasks until then
			if ids, err := m.do("ps", "--quiet"); err != nil || ids != "" {
				return errors.Join(err, errors.New(ids))
			}
			return nil
		})
	}
	for _, i := range c.containersOn(node) {
		if c.world.Containers[i].Client != scenario.Ctr && !c.world.IsExternal(i) {
			c.must(syscall.Kill(c.containers[i].pid, syscall.SIGKILL))
		}
	}
}

func (c *scenarioCluster) powerOn(node int) {
	m := c.nodes[node]
	c.configureHost(c.world, node)
	m.boot()
	c.startGuest(node)
	for _, i := range c.containersOn(node) {
		if container := c.world.Containers[i]; container.Client != scenario.Ctr && !c.world.IsExternal(i) {
			m.eventually(container.Name+" starts", func() error { // CNI fails until the agent is ready
				out, err := c.restart(container)
				if pid := m.pid(container.Name); err == nil && (pid == 0 || pid == c.containers[i].pid) {
					err = fmt.Errorf("it has no new process: %s", out) // containerd had not seen the exit yet
				}
				return err
			})
		}
		c.findContainer(c.world, i)
	}
}

// restart starts a container of nerdctl or Docker whose process has ended.
func (c *scenarioCluster) restart(container scenario.Container) (string, error) {
	if container.Client != scenario.Compose {
		return c.nodes[container.Node].do("start", container.Name)
	}
	result := c.project(container.Node).try("start", container.Name)
	if result.code != 0 {
		return "", errors.New(result.String())
	}
	return result.String(), nil
}

func (c *scenarioCluster) repair(f scenario.Fault) {
	switch m := c.nodes[f.Node]; f.Kind {
	case scenario.PowerOff:
		c.powerOn(f.Node)
	case scenario.StopAgent:
		m.startAgent()
	case scenario.StopContainerd:
		c.must(m.containerd.Start())
	case scenario.FullDisk, scenario.ReadOnlyDisk:
		m.healDisk()
	default:
		c.internet.lan.Outside.Run(c.t, "nft", "delete table inet line")
	}
}

func (c *scenarioCluster) changeAddress(e scenario.Event, next *scenario.World) {
	m, site, old := c.nodes[e.Node], c.sites[next.Nodes[e.Node].Site], c.publicAddress(c.world, e.Node)
	switch e.Kind {
	case scenario.NewLease:
		m.hostNumber = c.newHost()
		m.host.Run(c.t, "sh", "-ec", fmt.Sprintf("ip -4 address flush dev eth0; ip address add %s/24 dev eth0; ip route replace default via %s.1",
			c.lanAddress(next, e.Node), c.switchOf(next, e.Node).prefix))
	case scenario.RebootElsewhere:
		c.powerOff(e.Node)
		m.hostNumber = c.nextAddress(e.Node)
		c.powerOn(e.Node)
	case scenario.Move:
		c.connect(next, e.Node)
	case scenario.NewPublicAddress:
		site.public = c.newHost()
		if len(site.switches) == 0 {
			c.connect(next, e.Node)
		} else {
			c.renumberRouter(next.Nodes[e.Node].Site)
		}
	}
	if c.publicAddress(next, e.Node) != old && next.Dialable(e.Node) {
		// Only the servers that stay can tell the others.
		alone := next.IsServer(e.Node) && len(next.Members(next.IsServer)) < 3
		c.announce(next, e.Node, func(n int) bool { return alone && (!next.Dialable(n) || next.Kind(e.Node) == scenario.Cloud) })
	}
}

// renumberRouter gives a site's router the site's new public IPv4 address.
func (c *scenarioCluster) renumberRouter(site int) {
	c.sites[site].switches[0].setPublic(c.sites[site].public)
	c.connectRouterIPv6(site)
}

// nextAddress gives a node that is switched off another address: a public one if it has its site
// to itself, else one on its switch. It returns the node's number on the switch.
func (c *scenarioCluster) nextAddress(node int) (hostNumber int) {
	c.inBackup = slices.DeleteFunc(c.inBackup, func(n int) bool { return n == node })
	kind, site := c.world.Kind(node), c.sites[c.world.Nodes[node].Site]
	if kind != scenario.Public && kind != scenario.Cloud {
		return c.newHost()
	}
	site.public = c.newHost()
	if kind == scenario.Cloud {
		c.renumberRouter(c.world.Nodes[node].Site)
	}
	return c.nodes[node].hostNumber
}

// announce types a node's new address on the members that cannot learn it, and on the laptop
// (docs/cluster.md, "Change an address or a name").
func (c *scenarioCluster) announce(w *scenario.World, node int, cannotLearn func(node int) bool) {
	for _, n := range w.Members(cannotLearn, func(n int) bool { return n != node }) {
		c.nodes[n].eventually("the new address is accepted", func() error { // once the agent listens there
			_, err := c.nodes[n].run("cluster", "join", c.addressFor(w, node, n))
			return err
		})
	}
	if w.Laptop.ID == 0 || w.Laptop.Via != node {
		return
	}
	c.must(c.laptop.host.Do(func() error {
		wg, err := wgctrl.New()
		if err != nil {
			return err
		}
		defer wg.Close()
		device, err := wg.Device(c.laptop.device)
		if err != nil {
			return err
		}
		endpoint := net.UDPAddrFromAddrPort(netip.MustParseAddrPort(c.publicAddress(w, node) + ":9640"))
		return wg.ConfigureDevice(device.Name, wgtypes.Config{Peers: []wgtypes.PeerConfig{{PublicKey: device.Peers[0].PublicKey, Endpoint: endpoint}}})
	}))
}

// upgrade replaces the agents one by one, beginning with first.
func (c *scenarioCluster) upgrade(first int) {
	c.build = ""
	for i := range c.nodes {
		node := (first + i) % len(c.nodes)
		m := c.nodes[node]
		c.must(m.stopAgent(syscall.SIGTERM))
		m.build = ""
		m.startAgent()
		if c.world.Nodes[node].Member {
			m.awaitReady()
		}
	}
}
