//go:build release

package integration

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/testx"
)

// sharedNetwork is a switch for the machines' second interfaces, with the range 192.168.56.0/24.
type sharedNetwork struct{ *testx.NetNS }

func newSharedNetwork(t *testing.T) sharedNetwork {
	t.Helper()
	s := sharedNetwork{testx.NewNetNS(t)}
	s.Run(t, "sh", "-ec", "ip link add shared type bridge; ip link set shared up")
	return s
}

// plug gives the machine the interface eth1 with the address 192.168.56.host.
func (s sharedNetwork) plug(m *node, host int) *node {
	m.t.Helper()
	s.Run(m.t, "sh", "-ec", fmt.Sprintf("ip link add p%[1]d type veth peer name eth1 netns %[2]s; ip link set p%[1]d master shared up", host, m.host.Name))
	m.host.Run(m.t, "sh", "-ec", fmt.Sprintf("ip address add 192.168.56.%d/24 dev eth1; ip link set eth1 up", host))
	return m
}

// listsAddresses waits until `node ls` shows these addresses, in the order of the nodes' names.
func (m *node) listsAddresses(want string) {
	m.t.Helper()
	m.eventually(m.name+" lists the addresses "+want, func() error {
		out, err := m.run("node", "ls", "-o", "json")
		if err != nil {
			return err
		}
		var list struct{ Items []api.Node }
		if err := json.Unmarshal([]byte(out), &list); err != nil {
			return err
		}
		slices.SortFunc(list.Items, func(a, b api.Node) int { return strings.Compare(a.Name, b.Name) })
		var got []string
		for _, n := range list.Items {
			got = append(got, strings.TrimSuffix(n.Address, ":9640"))
		}
		if strings.Join(got, " ") != want {
			return fmt.Errorf("it lists %s", got)
		}
		return nil
	})
}

// listensAt waits until a TCP port is open at exactly these addresses, which are sorted.
func (m *node) listensAt(port, want string) {
	m.t.Helper()
	m.eventually(m.name+" listens at "+want, func() error {
		var got []string
		for line := range strings.Lines(m.host.Run(m.t, "ss", "-Hltn", "sport", "=", ":"+port)) {
			got = append(got, strings.TrimSuffix(strings.Fields(line)[3], ":"+port))
		}
		slices.Sort(got)
		if strings.Join(got, " ") != want {
			return fmt.Errorf("it listens at %s", got)
		}
		return nil
	})
}

// refusesContainer fails the test if the container reaches the node-to-node port at one of the addresses.
func (m *node) refusesContainer(id string, addrs ...string) {
	m.t.Helper()
	for _, addr := range addrs {
		if _, err := m.exec(id, "nc", "-w", "2", addr, "9640", "-e", "true"); err == nil {
			m.t.Errorf("the container %s reaches %s:9640", id, addr)
		}
	}
}

// TestFirstNodeKeepsPublicAddress: two servers share a provider's private network, and a home joins from outside.
func TestFirstNodeKeepsPublicAddress(t *testing.T) {
	t.Parallel()
	in, shared := newLab(t), newSharedNetwork(t)
	a, b := shared.plug(in.newNode(nodeOptions{}).atPublic(10), 11), shared.plug(in.newNode(nodeOptions{}).atPublic(20), 12)
	home := in.newNode(nodeOptions{}).atSite(in.newSite(30), 2)
	a.startAgent("--init")
	a.awaitReady()
	b.startAgent()
	b.joinAt(a, "192.168.56.11")
	a.listensAt("9640", "192.0.2.10 192.168.56.11")
	b.sees(a, "ready direct alive")

	a.restart()
	a.awaitReady()
	home.startAgent()
	home.joinAt(a, "192.0.2.10")
	home.listsAddresses("192.0.2.10 192.168.56.12 192.168.1.2")
	web, db := a.serve("web"), b.serve("db")
	home.serve("app")
	home.awaitPacket("app", web.Address)
	home.awaitPacket("app", db.Address)
	a.refusesContainer("web", "192.0.2.10", "192.168.56.11")
	b.refusesContainer("db", "192.0.2.10", "192.168.56.11")
	a.eventually("check finds nothing", func() error { return clean(a.checkReport("--all-nodes")) })
}
