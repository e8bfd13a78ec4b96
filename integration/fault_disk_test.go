//go:build release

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
	"stellar.io/stellar/internal/testx/faults"
)

// diskBed is a cluster whose nodes keep their data on disks that fail.
type diskBed struct {
	*faultBed
	disks map[*node]*faultfs.Disk
}

func startDisks(t testing.TB, size int) *diskBed {
	t.Helper()
	b := &diskBed{disks: map[*node]*faultfs.Disk{}}
	b.faultBed = startFaults(t, size, faultOptions{before: func(nodes []*node) {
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

// rounds is how often each fault comes.
func rounds() int {
	if faults.Long() {
		return 20
	}
	return 1
}

// TestFaultDiskHang: the leader's disk never answers again. Another leads, and
// when the disk answers after all, the node follows, without a restart.
func TestFaultDiskHang(t *testing.T) {
	b := startDisks(t, 3)
	b.load()
	var worst time.Duration
	for range rounds() {
		worst = max(worst, b.hangLeader())
	}
	faults.Report(t, faults.Both, "fsync hangs on the leader", "%d times, a new leader within %s: %s", rounds(), worst.Round(100*time.Millisecond), b.finish())
}

// hangLeader hangs the leader's disk until another node leads, and returns how long that took.
func (b *diskBed) hangLeader() (took time.Duration) {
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
