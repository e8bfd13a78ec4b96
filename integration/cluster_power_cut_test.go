package integration

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
)

// TestPowerCutWithoutLeader cuts the power of a cluster on its first day. One of three voters returns, with a worker in
// Raft and a follower. Their containers must reach each other by address and by name, in both modes and in a named
// network, and no command may present the old state as current.
func TestPowerCutWithoutLeader(t *testing.T) {
	t.Parallel()
	in := newLab(t)
	site := in.newSite(10)
	var all []*node
	for i, mode := range []string{"bridge", "bridge", "bridge", "routed", "bridge"} {
		all = append(all, in.newNode(nodeOptions{mode: mode}).atSite(site, 11+i))
	}
	first, voter, worker, follower := all[0], all[2], all[3], all[4]
	const firstAddress = "192.168.1.11"
	first.startAgent("--init")
	first.awaitReady()
	for _, m := range all[1:3] {
		m.startAgent()
		m.joinAt(first, firstAddress)
	}
	awaitVoters(t, []*node{first, all[1], voter})
	first.cli("network", "create", "staging")
	for m, flags := range map[*node][]string{worker: nil, follower: {"--follow"}} {
		m.startAgent()
		m.cli(append([]string{"cluster", "join", firstAddress, "--token-file", writeConfig(t, first.token("--role", "node"))}, flags...)...)
		m.awaitReady()
	}
	survivors := all[2:]
	addresses := map[string]string{} // by a container's full name
	for _, m := range survivors {
		for _, network := range []string{"default", "staging"} {
			id := network + "-" + m.name
			addresses[id+"."+network+".stellar.internal"] = m.serve(id, "network", network).Address
		}
	}
	first.cli("dns", "set", "nas", "192.168.1.50")
	lastChange := first.raftState().AppliedIndex
	first.cli("dns", "set", "printer", "192.168.1.51")
	for _, m := range survivors {
		m.awaitSnapshotAfter(lastChange)
	}
	// A lease causes no snapshot, so this file has a later state than the voter will have.
	first.replicated(first.start("last").Container)
	goodSnapshot := filepath.Join(t.TempDir(), "good.snap")
	first.cli("raft", "snapshot", "save", goodSnapshot)
	for _, m := range all {
		m.wantNoWarningAboutWireGuard()
		m.powerOff()
	}

	for _, m := range survivors {
		m.powerOn()
	}
	for _, m := range survivors {
		for _, network := range []string{"default", "staging"} {
			id := network + "-" + m.name
			m.await(id, "attached")
			for name, address := range addresses {
				if strings.HasPrefix(name, network) {
					m.awaitPacket(id, address)
					m.asker(id).becomes(name, address)
				}
			}
		}
		m.wantOldStateMarked(first.name)
	}
	voter.refuses(6, "stays as it is", "raft", "snapshot", "save", goodSnapshot)
	voter.cli("cluster", "backup", filepath.Join(t.TempDir(), "backup"))

	first.powerOn()
	for _, m := range survivors {
		m.eventually(m.name+" has caught up", func() error {
			if state := m.raftState().Replica; state != api.ReplicaCurrent {
				return fmt.Errorf("the replica is %s", state)
			}
			return nil
		})
		m.refuses(4, "no node", "node", "inspect", "nobody")
	}
}

func (n *node) raftState() (stats api.RaftStats) {
	n.t.Helper()
	n.eventually("raft stats of "+n.name, func() error {
		return n.ask(func(ctx context.Context, c *client.Client) (err error) {
			stats, err = c.RaftStats(ctx)
			return err
		})
	})
	return stats
}

// awaitSnapshotAfter waits until the node has saved a state that is later than the index.
func (n *node) awaitSnapshotAfter(index uint64) {
	n.t.Helper()
	n.eventually(n.name+" has saved the last change", func() error {
		if saved := n.raftState().SnapshotIndex; saved <= index {
			return fmt.Errorf("its snapshot is at %d, want more than %d", saved, index)
		}
		return nil
	})
}

// wantNoWarningAboutWireGuard checks the log of a node that has WireGuard, as its peers have.
func (n *node) wantNoWarningAboutWireGuard() {
	n.t.Helper()
	log, err := os.ReadFile(n.log)
	if err != nil {
		n.t.Fatal(err)
	}
	for line := range strings.Lines(string(log)) {
		if strings.Contains(line, "level=WARN") && strings.Contains(line, "no WireGuard") {
			n.t.Errorf("%s warns: %s", n.name, line)
		}
	}
}

// wantOldStateMarked checks the commands of a node that has not heard a leader since its start. absent names a node that is off.
func (n *node) wantOldStateMarked(absent string) {
	n.t.Helper()
	for _, list := range [][]string{{"node", "ls"}, {"ipam", "ls"}, {"route", "ls"}, {"dns", "ls"}} {
		out := n.cli(append(list, "-o", "json")...)
		if !strings.Contains(out, `"replica": "not-caught-up"`) || !strings.Contains(out, `"`+absent) {
			n.t.Errorf("on %s, %v lacks its mark or the node %s:\n%s", n.name, list, absent, out)
		}
	}
	n.wantListedByName("staging", "network", "ls")
	if out := n.cli("node", "inspect", absent, "-o", "json"); strings.Contains(out, `"status": "ready"`) {
		n.t.Errorf("%s shows a node as ready that is off:\n%s", n.name, out)
	}
	n.refuses(6, "could delete the routes", "route", "export")
	n.refuses(6, "as far as this node knows", "node", "inspect", "nobody")
}

func (n *node) wantListedByName(name string, command ...string) {
	n.t.Helper()
	if out := n.cli(append(command, "-o", "name")...); !strings.Contains(out, name+"\n") {
		n.t.Errorf("on %s, %v lacks %s:\n%s", n.name, command, name, out)
	}
}
