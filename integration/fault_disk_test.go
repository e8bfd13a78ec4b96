package integration

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/network/dns/control"
	"stellar.io/stellar/internal/testx/faultfs"
)

// diskCluster is a cluster whose nodes keep their data on disks that fail.
type diskCluster struct {
	*faultCluster
	disks map[*node]*faultfs.Disk
}

// startDisks is not for parallel tests. The test's process serves the disks, so other tests would slow them down, and
// the mount namespaces of other tests would keep them from being unmounted.
func startDisks(t testing.TB, size int) *diskCluster {
	t.Helper()
	b := &diskCluster{disks: map[*node]*faultfs.Disk{}}
	b.faultCluster = startFaults(t, size, faultOptions{before: func(nodes []*node) {
		for _, n := range nodes {
			b.disks[n] = n.onDisk()
			n.mayLog = "level=ERROR" // what is wrong is said; that nothing panics or races is looked at
		}
	}})
	return b
}

// onDisk puts the node's data directory on a disk that fails, before its agent starts.
func (n *node) onDisk() *faultfs.Disk {
	n.t.Helper()
	backing, data := filepath.Join(n.dir, "disk"), filepath.Join(n.dir, "data")
	if err := errors.Join(os.Mkdir(backing, 0o700), os.Mkdir(data, 0o700)); err != nil {
		n.t.Fatal(err)
	}
	d, err := faultfs.Mount(backing, data)
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() {
		d.Heal()
		n.stopAll()
		if err := d.Close(); err != nil {
			n.t.Error(err)
		}
	})
	return d
}

// stopAll stops the agent and, if there is one, the DNS server, which lives on and has its log
// in the agent's data directory.
func (n *node) stopAll() {
	n.stopAgent(syscall.SIGTERM)
	server := control.NewClient(control.SocketOf(filepath.Join(n.dir, "run", "stellar.sock")))
	defer server.Close()
	_ = server.Stop(context.Background())
}

// reason waits until status has an ERR of that check, and returns what it says.
func (n *node) reason(check string) (reason string) {
	n.t.Helper()
	n.eventually("status says what is wrong with the "+check, func() error {
		text, _ := n.run("status", "-o", "json") // its exit code is 5
		var r struct {
			Checks []api.Check
			Item   api.StatusReport
		}
		if err := json.Unmarshal([]byte(text), &r); err != nil {
			return err
		}
		for _, c := range append(r.Checks, r.Item.Checks...) {
			if c.Name == check && c.State == api.Err {
				reason = c.Reason
				return nil
			}
		}
		return errors.New(text)
	})
	return reason
}

// TestFaultDisks lets the disks of three voters hang, stall, fill up and fail under load, and cuts their power. Only a
// power cut restarts an agent.
func TestFaultDisks(t *testing.T) {
	t.Parallel()
	b := startDisks(t, 3)
	b.load()
	t.Logf("the leader's disk hangs, and another node leads after %s", b.hangLeader())

	full := func(d *faultfs.Disk) { d.FailWrites(syscall.ENOSPC) }
	for _, c := range []struct {
		what, who string
		fault     func(*faultfs.Disk)
		says      string // what status says of the store; "": nothing
	}{
		{"fsync takes 2 s", "the leader", func(d *faultfs.Disk) { d.StallSyncs(2 * time.Second) }, ""},
		{"the disk is full", "the leader", full, "no space left"},
		{"the disk is full", "a node", full, "no space left"},
		{"the disk is full", "all", full, "no space left"},
		{"fsync fails", "the leader", func(d *faultfs.Disk) { d.FailSyncs(syscall.EIO) }, "input/output error"},
	} {
		t.Log(c.what, "on", c.who)
		b.spoil(b.choose(c.who), c.fault, c.says)
	}

	t.Log("power cuts")
	b.cutPower(b.choose("the leader"), 0.5)
	b.cutPower(b.nodes, 0)
	b.cutPower(b.nodes, 0.5)
	b.finish()
}

// spoil applies a fault to the nodes' disks for at least two seconds, and heals them. Unless says is empty, status must
// name that cause.
func (b *diskCluster) spoil(nodes []*node, fault func(*faultfs.Disk), says string) {
	b.t.Helper()
	for _, n := range nodes {
		fault(b.disks[n])
	}
	time.Sleep(2 * time.Second) // A node wants to be elected, in a term that it cannot store.
	for _, n := range nodes {
		if says == "" {
			continue
		}
		if why := n.reason("store"); !strings.Contains(why, says) && !strings.Contains(why, "has not answered") {
			b.t.Errorf("status of %s lacks %q: %s", n.name, says, why)
		}
	}
	for _, n := range nodes {
		b.disks[n].Heal()
	}
	b.settled()
}

// cutPower cuts the power of the nodes under load, and starts them again. A page that was not fsynced survives with
// the given probability.
func (b *diskCluster) cutPower(nodes []*node, survives float64) {
	b.t.Helper()
	b.awaitAcked("before a power cut", b.hist.now())
	time.Sleep(b.upTo(time.Second))
	for _, n := range nodes {
		_ = n.stopAgent(syscall.SIGKILL) // The error is the signal.
	}
	for _, n := range nodes {
		if err := b.disks[n].PowerCut(b.rng, survives); err != nil {
			b.t.Fatal(err)
		}
		n.startAgent()
	}
	b.settled()
}

// hangLeader hangs the leader's disk until another node leads, and returns how long that took.
func (b *diskCluster) hangLeader() (took time.Duration) {
	b.t.Helper()
	leader, others := leaderIn(b.t, b.nodes, b.nodes[0])
	b.disks[leader].Hang()
	begin := time.Now()
	others[0].eventually("another leader", func() error {
		text, err := others[0].run("raft", "stats", "-o", "json")
		if err != nil {
			return err
		}
		if strings.Contains(text, fmt.Sprintf(`"leader": %q`, leader.name)) || strings.Contains(text, `"leader": ""`) {
			return errors.New(text)
		}
		return nil
	})
	took = time.Since(begin)
	if why := leader.reason("store"); !strings.Contains(why, "has not answered") {
		b.t.Errorf("status: %s", why)
	}
	b.disks[leader].Heal()
	b.settled()
	return took
}
