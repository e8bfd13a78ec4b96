package networks

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/ipam"
)

func exitNodeID(number int) ipam.NodeID { return ipam.NodeID(fmt.Sprintf("%032x", 0xe0+number)) }

// exitMember returns the commands that add a node with a tunnel. Nodes with the same site share a link.
func exitMember(number int, name string, site int, hidden bool) []ipam.Command {
	id := exitNodeID(number)
	return []ipam.Command{
		ipam.RegisterNode{Node: id, Name: name, Mode: ipam.ModeBridge, Version: ipam.VersionOf("test")},
		ipam.ClaimSubnet{Node: id, Network: ipam.DefaultNetwork},
		ipam.SetFacts{Facts: ipam.Facts{Node: id, LAN: string(exitNodeID(site)), Key: [32]byte{byte(number)}, Port: 9640, Hidden: hidden}},
	}
}

// exitCluster has two public servers, and two machines behind one NAT. The node home runs the container smtp in the
// network mail, and also has the network game.
func exitCluster(t *testing.T) *ipam.State {
	t.Helper()
	s, home := ipam.New(), exitNodeID(3)
	apply(t, s, ipam.InitCluster{ClusterID: string(home), Network: ipam.DefaultNetwork, Prefix: netip.MustParsePrefix("172.16.0.0/12"), SubnetBits: 22})
	apply(t, s, exitMember(1, "server", 1, false)...)
	apply(t, s, exitMember(2, "spare", 2, false)...)
	apply(t, s, exitMember(3, "home", 3, true)...)
	apply(t, s, exitMember(4, "nas", 3, true)...)
	apply(t, s, ipam.UpProject{Node: home, Project: "p", Namespace: "default", Networks: []ipam.ProjectNetwork{{Name: "mail"}, {Name: "game"}}})
	sub, _ := s.SubnetIn("mail", home)
	addr := sub.Gateway().Next()
	apply(t, s,
		ipam.BindLease{Fence: sub.Fence(), Addr: addr, Owner: web("smtp"), Hostname: "smtp"},
		ipam.MarkLease{Fence: sub.Fence(), Addr: addr, Owner: web("smtp"), State: ipam.Attached})
	return s
}

func TestReviewExit(t *testing.T) {
	t.Parallel()
	exit := func(network, node string) ipam.Command { return ipam.SetNetwork{Name: network, Exit: &node} }
	port := func(node string) ipam.Command {
		add := ipam.AddPortForward{ListenPort: ipam.ListenPort{Node: node, Protocol: ipam.ProtocolTCP, Port: 25, Count: 1}, Network: "mail", Target: "smtp", TargetPort: 25}
		return ipam.AddPinnedPortForward{Add: add, Pin: ipam.NameOwner{Node: "home", Name: "smtp", Namespace: ipam.DefaultNamespace}}
	}
	for _, c := range []struct {
		name            string
		before          []ipam.Command
		network, node   string
		refusal, notice string // parts of the error with its hint, and of the notices
	}{
		{name: "a public server", network: "mail", node: "server"},
		{name: "the network's only node", network: "mail", node: "home"},
		{name: "a new network", network: "new", node: "server"},
		{name: "an unknown node", network: "mail", node: "servr", refusal: `no node "servr"`},
		{name: "a direct path", network: "mail", node: "nas", refusal: "stellar cluster set encrypt=always"},
		{name: "a direct path of a new network", network: "new", node: "home", refusal: `from node nas to node home is "direct"`},
		{name: "an encrypted link", before: []ipam.Command{ipam.Set{Key: ipam.SettingEncrypt, Value: ipam.EncryptAlways}}, network: "mail", node: "nas"},
		{name: "the same gateway", before: []ipam.Command{port("server"), exit("game", "server")}, network: "mail", node: "server"},
		{name: "another exit", before: []ipam.Command{exit("game", "spare")}, network: "mail", node: "server", refusal: "use --exit spare"},
		{name: "a removed exit", before: []ipam.Command{exit("game", "gone")}, network: "mail", node: "server"},
		{name: "ports of another node", before: []ipam.Command{port("spare")}, network: "game", node: "server", refusal: "forwarded ports from node spare"},
		{
			name: "moving the first of two exits", before: []ipam.Command{exit("game", "server"), exit("mail", "server")},
			network: "mail", node: "spare", notice: "stellar network set game --exit spare",
		},
		{
			name: "moving an exit before the ports", before: []ipam.Command{port("server"), exit("mail", "server")},
			network: "mail", node: "spare", notice: "those ports stop working",
		},
	} {
		s := exitCluster(t)
		for _, command := range c.before {
			apply(t, s, command)
		}
		notices, err := newExitRequest(s, c.network, c.node).review()
		refusal := ""
		if e, ok := errors.AsType[*api.Error](err); ok {
			refusal = e.Error() + "; " + e.Hint
		}
		if (err == nil) != (c.refusal == "") || !strings.Contains(refusal, c.refusal) {
			t.Errorf("%s: got the refusal %q, want %q", c.name, refusal, c.refusal)
		}
		if notice := joinNotices(notices...); (notice == "") != (c.notice == "") || !strings.Contains(notice, c.notice) {
			t.Errorf("%s: got the notice %q, want %q", c.name, notice, c.notice)
		}
	}
}

func TestResizeKeepsExit(t *testing.T) {
	t.Parallel()
	create := ipam.CreateNetwork{Name: "mail", Prefix: netip.MustParsePrefix("10.99.0.0/16"), SubnetBits: 26, Namespaces: "*", Exit: "server"}
	s := state(t, create)
	commands, err := resizeCommands(s, node, "mail", 24)
	if err != nil {
		t.Fatal(err)
	}
	apply(t, s, commands...)
	if got := s.Exit("mail"); got != "server" {
		t.Errorf("the exit is %q after the resize", got)
	}
}
