package raftstore

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"stellar.io/stellar/ipam"
	"stellar.io/stellar/ipam/ipampb"
)

func setRecord(i int) ipam.Command {
	return ipam.Set{Key: fmt.Sprint(ipam.SettingName, "r", i), Value: "192.0.2.1"}
}

// upgradedBed returns three voters that can read every command.
func upgradedBed(t *testing.T) *bed {
	b := newBed(t, nil)
	b.form(3, 3)
	for _, n := range b.nodes {
		b.commit(ipam.UpdateNode{Node: n.id, Version: ipam.VersionOf("new")})
	}
	return b
}

// commit has the leader apply commands, and waits until all nodes have them.
func (b *bed) commit(commands ...ipam.Command) {
	b.t.Helper()
	b.retry(func() error {
		results, err := b.anyLeader().Propose(within(b.t, 10*time.Second), ipam.Envelope{Commands: commands})
		for _, r := range results {
			err = errors.Join(err, r.Err)
		}
		return err
	})
	for _, n := range b.nodes {
		b.waitLeader(n)
	}
}

// TestLimitUnderConcurrentProposals: of proposals from all nodes at once, exactly those that
// fit reach the log.
func TestLimitUnderConcurrentProposals(t *testing.T) { simulate(t, testLimitUnderConcurrentProposals) }

func testLimitUnderConcurrentProposals(t *testing.T) {
	const room, batch = 5, 1000
	b := upgradedBed(t)
	for first := 0; first < ipam.MaxRecords-room; first += batch {
		var commands []ipam.Command
		for i := first; i < min(first+batch, ipam.MaxRecords-room); i++ {
			commands = append(commands, setRecord(i))
		}
		b.commit(commands...)
	}
	leader := b.anyLeader()
	before := leader.Stats().LastIndex
	var admitted atomic.Int64
	var wg sync.WaitGroup
	for i := range 6 * room {
		wg.Go(func() {
			_, err := b.nodes[i%3].Propose(within(t, 10*time.Second), ipam.Envelope{Commands: []ipam.Command{setRecord(ipam.MaxRecords + i)}})
			if err == nil {
				admitted.Add(1)
			} else if !errors.Is(err, ipam.ErrLimit) || !strings.Contains(err.Error(), "maximum 10000") {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if entries := leader.Stats().LastIndex - before; admitted.Load() != room || entries != room {
		t.Errorf("%d admitted in %d entries, want %d", admitted.Load(), entries, room)
	}
}

// TestInvalidCommandsStayOutOfLog: neither a node of this version nor one that does not
// validate gets them into the log.
func TestInvalidCommandsStayOutOfLog(t *testing.T) { simulate(t, testInvalidCommandsStayOutOfLog) }

func testInvalidCommandsStayOutOfLog(t *testing.T) {
	b := upgradedBed(t)
	leader, other := b.anyLeader(), b.follower()
	before := leader.Stats().LastIndex
	padded, err := proto.MarshalOptions{}.MarshalAppend([]byte{1}, &ipampb.Envelope{Commands: []*ipampb.Command{
		{Kind: &ipampb.Command_SetFacts{SetFacts: &ipampb.SetFacts{Node: string(other.id), Key: make([]byte, 100_000)}}},
	}})
	if err != nil {
		t.Fatal(err)
	}
	forwarded := [][]byte{padded}
	for _, name := range []string{strings.Repeat("a", 100_000), "Staging", "node"} {
		env := ipam.Envelope{Commands: []ipam.Command{ipam.CreateNetwork{Name: name, Prefix: netip.MustParsePrefix("10.9.0.0/16"), SubnetBits: 24, Namespaces: "default"}}}
		for _, n := range b.nodes {
			if _, err := n.Propose(within(t, 10*time.Second), env); !errors.Is(err, ipam.ErrInvalid) {
				t.Errorf("%.10s from %s: %.200v", name, n.host, err)
			}
		}
		data, err := env.Encode()
		if err != nil {
			t.Fatal(err)
		}
		forwarded = append(forwarded, data)
	}
	for i, data := range forwarded {
		if _, err := leader.proposeFor(within(t, 10*time.Second), request{kind: ForwardPropose, node: other.id, envelope: data}); !errors.Is(err, ipam.ErrInvalid) {
			t.Errorf("forwarded envelope %d: %.200v", i, err)
		}
	}
	if after := leader.Stats().LastIndex; after != before {
		t.Errorf("the log grew from %d to %d", before, after)
	}
}
