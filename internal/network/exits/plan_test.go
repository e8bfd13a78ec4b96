package exits

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/internal/linux/exitroute"
	"stellar.io/stellar/ipam"
)

// cluster is a replica with the nodes home, server and backup, each on its own LAN. Each has subnets in the networks
// mail and game, and home has the first ones.
type cluster struct {
	t    *testing.T
	log  [][]byte
	view replica.View
}

var nodeNames = []string{"home", "server", "backup"}

func nodeID(name string) ipam.NodeID {
	return ipam.NodeID(strings.Repeat(string(rune('a'+slices.Index(nodeNames, name))), 32))
}

func newCluster(t *testing.T) *cluster {
	t.Parallel()
	c := &cluster{t: t, view: replica.View{State: ipam.New(), CaughtUp: true}}
	c.do(ipam.InitCluster{ClusterID: strings.Repeat("0", 32), Network: ipam.DefaultNetwork, Prefix: netip.MustParsePrefix("172.16.0.0/12"), SubnetBits: 22})
	for i, name := range nodeNames {
		link := netip.AddrFrom4([4]byte{192, 0, 2, byte(i + 1)})
		c.do(ipam.RegisterNode{Node: nodeID(name), Name: name, MachineID: name, Address: link.String() + ":9640", Version: ipam.VersionOf("test"), Mode: ipam.ModeBridge})
		c.do(ipam.ClaimSubnet{Node: nodeID(name), Network: ipam.DefaultNetwork})
		c.do(ipam.SetFacts{Facts: ipam.Facts{Node: nodeID(name), Key: [32]byte{name[0]}, Port: 9640, Link: link, LAN: string(nodeID(name))}})
	}
	for i, name := range []string{"mail", "game"} {
		prefix := netip.PrefixFrom(netip.AddrFrom4([4]byte{10, byte(i + 1), 0, 0}), 16)
		c.do(ipam.CreateNetwork{Name: name, Prefix: prefix, SubnetBits: 24, Namespaces: "*"})
	}
	return c
}

func (c *cluster) Read(fn func(replica.View)) { fn(c.view) }

func (c *cluster) entries() int { return len(c.log) }

func (c *cluster) do(command ipam.Command) {
	c.t.Helper()
	data, err := ipam.Envelope{Commands: []ipam.Command{command}}.Encode()
	if err != nil {
		c.t.Fatal(err)
	}
	c.apply(data)
}

func (c *cluster) apply(data []byte) {
	c.t.Helper()
	c.log = append(c.log, data)
	if out, err := c.view.Apply(uint64(len(c.log)), data); err != nil || out.Results[0].Err != nil {
		c.t.Fatal(err, out.Results)
	}
}

// outdated returns a replica that has applied only the first entries.
func (c *cluster) outdated(entries int) *cluster {
	old := &cluster{t: c.t, view: replica.View{State: ipam.New()}}
	for _, data := range c.log[:entries] {
		old.apply(data)
	}
	return old
}

func (c *cluster) setExit(network, node string) { c.do(ipam.SetNetwork{Name: network, Exit: &node}) }

// expect compares the treatment of home's packets from the subnets of mail and game, and returns home's plan.
func (c *cluster) expect(last Plan, mail, game exitroute.Treatment) Plan {
	c.t.Helper()
	plan := planFor(c.view.State, nodeID("home"), nil, last)
	spec := saved{Plan: plan}.spec(nil, "stellar-wg", exitroute.Host{})
	gotMail, gotGame := spec.Treatment("", netip.MustParseAddr("10.1.0.2")), spec.Treatment("", netip.MustParseAddr("10.2.0.2"))
	if gotMail != mail || gotGame != game {
		c.t.Errorf("the treatments are %d and %d, want %d and %d; the plan is %+v", gotMail, gotGame, mail, game, plan)
	}
	return plan
}

// servesHome reports whether a node forwards the internet traffic of home.
func (c *cluster) servesHome(name string) bool {
	return slices.Contains(planFor(c.view.State, nodeID(name), nil, Plan{}).Clients, transitOf(c.view.State, nodeID("home")))
}

func TestOldestUsableExitWins(t *testing.T) {
	c := newCluster(t)
	c.expect(Plan{}, exitroute.Direct, exitroute.Direct)
	c.setExit("mail", "server")
	c.expect(Plan{}, exitroute.Routed, exitroute.Direct)
	c.setExit("game", "backup")
	c.expect(Plan{}, exitroute.Routed, exitroute.Blocked)
	if server, backup := c.servesHome("server"), c.servesHome("backup"); !server || backup {
		t.Errorf("server forwards for home: %t; backup forwards for home: %t", server, backup)
	}
	c.do(ipam.RemoveNode{Node: nodeID("server"), Force: true})
	c.expect(Plan{}, exitroute.Blocked, exitroute.Routed)
	if !c.servesHome("backup") {
		t.Error("after the removal of server, backup does not forward for home")
	}
}

func TestExitNeedsTheTunnel(t *testing.T) {
	c := newCluster(t)
	c.setExit("mail", "server")
	facts, _ := c.view.Facts(nodeID("server"))
	facts.LAN = string(nodeID("home"))
	c.do(ipam.SetFacts{Facts: facts})
	if fix := c.expect(Plan{}, exitroute.Blocked, exitroute.Direct).Networks[0].Problem.Mend; fix != "stellar cluster set encrypt=always" {
		t.Errorf("the fix is %q", fix)
	}
	c.do(ipam.Set{Key: ipam.SettingEncrypt, Value: ipam.EncryptAlways})
	c.expect(Plan{}, exitroute.Routed, exitroute.Direct)
}

func TestNodeWithoutSubnetStaysLocked(t *testing.T) {
	c := newCluster(t)
	c.setExit("mail", "server")
	last := c.expect(Plan{}, exitroute.Routed, exitroute.Direct)
	c.do(ipam.RemoveNode{Node: nodeID("home"), Force: true})
	c.expect(last, exitroute.Blocked, exitroute.Direct)

	c.do(ipam.RemoveNetwork{Name: "mail"})
	members := map[string]string{"mail_default": "mail"}
	state := saved{Plan: planFor(c.view.State, nodeID("backup"), members, Plan{}), Bridges: bridgeOwners{mailBridge: "mail_default"}}
	if got := state.spec(members, "stellar-wg", exitroute.Host{}).Treatment(mailBridge, netip.Addr{}); got != exitroute.Blocked {
		t.Errorf("the bridge of a suspended connection has the treatment %d", got)
	}
	if f := state.Networks[0].Problem; !strings.Contains(f.Mend, "`stellar docker connect mail_default`") || f.NeedsServer {
		t.Errorf("the fix does not restore the exit: %+v", f)
	}
}

func TestRestoredBackupKeepsTheLocks(t *testing.T) {
	c := newCluster(t)
	restored := c.outdated(c.entries())
	c.setExit("mail", "server")
	plan := c.expect(Plan{}, exitroute.Routed, exitroute.Direct)
	generation, _ := restored.view.Generation()
	restored.do(ipam.RaiseGeneration{Generation: generation + 1})
	for range 2 {
		plan = restored.expect(plan, exitroute.Blocked, exitroute.Direct)
	}
	restored.setExit("mail", "server")
	plan = restored.expect(plan, exitroute.Routed, exitroute.Direct)
	restored.setExit("mail", "")
	restored.expect(plan, exitroute.Direct, exitroute.Direct)
}

func TestBridgeOwners(t *testing.T) {
	t.Parallel()
	empty := exitroute.Bridge{Name: mailBridge}
	withDockerPort := exitroute.Bridge{Name: mailBridge, Ports: []string{"veth0123456"}}
	withCNIPort := exitroute.Bridge{Name: mailBridge, Ports: []string{"veth01234567"}}
	members := map[string]string{"mail_default": "mail"}
	named, custom := exitroute.Bridge{Name: "br-mailcow", Ports: withDockerPort.Ports}, bridgeOwners{"br-mailcow": "mail_default"}
	lan := exitroute.Bridge{Name: "br-lan", Ports: []string{"eth0"}}
	mail, foreign, noBridges := bridgeOwners{mailBridge: "mail_default"}, bridgeOwners{mailBridge: ""}, bridgeOwners{}
	for _, tt := range []struct {
		name               string
		bridge             exitroute.Bridge
		last, listed, want bridgeOwners
	}{
		{name: "Docker is still creating the network", bridge: empty, listed: noBridges},
		{name: "dockerd does not answer", bridge: withDockerPort},
		{name: "dockerd does not answer at boot", bridge: withDockerPort, last: mail, want: mail},
		{name: "dockerd overrules an earlier guess", bridge: withDockerPort, last: foreign, listed: mail, want: mail},
		{name: "another dockerd", bridge: withDockerPort, listed: noBridges, want: foreign},
		{name: "nerdctl", bridge: withCNIPort, want: foreign},
		{name: "nerdctl's containers have stopped", bridge: empty, last: foreign, want: foreign},
		{name: "the host's bridge, after Docker has removed a network", bridge: lan, last: mail, listed: noBridges, want: bridgeOwners{"br-lan": ""}},
		{name: "a chosen name, while dockerd does not answer", bridge: named},
		{name: "a chosen name, after compose down", bridge: empty, last: custom, listed: noBridges, want: custom},
		{name: "a chosen name of a former member", bridge: empty, last: bridgeOwners{"br-mailcow": "other"}, listed: noBridges},
	} {
		if got := tt.last.updated([]exitroute.Bridge{tt.bridge}, tt.listed, members); !maps.Equal(got, tt.want) {
			t.Errorf("%s: the owners are %q, want %q", tt.name, got, tt.want)
		}
	}
}
