package agent

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
)

// smallSubnet has five addresses for containers.
const smallSubnet = "172.16.0.0/29"

// job runs a container to its end.
func (b *bed) job(id string, labels map[string]string) *fakeContainer {
	b.Helper()
	x := b.running(id, labels)
	b.want(x, StateAttached)
	b.c.exit(x)
	b.wait(minFinished)
	return x
}

// startAgain gives a container a new task.
func (b *bed) startAgain(x *fakeContainer) {
	b.c.task(x)
	b.wait(100 * time.Millisecond)
	b.c.run(x)
	b.wait(100 * time.Millisecond)
}

// TestFinishedContainersGiveWay: in a full subnet the container that finished first loses its address,
// also after a restart of the agent, and gets another when it starts.
func TestFinishedContainersGiveWay(t *testing.T) {
	dir := t.TempDir()
	withSubnet(t, smallSubnet, func(b *bed) {
		b.dir = dir
		b.restart()
		var jobs []*fakeContainer
		for i := range 12 {
			if i == 8 {
				b.restart()
			}
			jobs = append(jobs, b.job(fmt.Sprint("job", i), networked))
			for k, x := range jobs {
				if k <= i-5 {
					b.want(x, StatePending)
				} else {
					b.want(x, StateBound)
				}
			}
		}
		b.startAgain(jobs[0])
		b.want(jobs[0], StateAttached)
		b.want(jobs[7], StatePending)

		var burst []*fakeContainer
		for i := range 4 {
			burst = append(burst, b.c.create(key(fmt.Sprint("burst", i)), networked))
		}
		b.wait(time.Second)
		for _, x := range burst {
			b.wantTold(x, "bound")
		}
		b.c.remove(burst[0])
		b.list()
		b.wait(time.Minute)
		b.wantLeases(4) // no finished container takes the free address
	})
}

// TestQuickJobsFillSubnet starts a job while all other jobs have finished too recently to give up their addresses. The
// job's program must wait for an address, even though that takes longer than the hold's usual deadline.
func TestQuickJobsFillSubnet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHeldUntil()
		b := newBed(t, smallSubnet)
		b.hold = h
		b.start()
		b.list()
		for i := range 5 {
			x := b.c.create(key(fmt.Sprint("job", i)), networked)
			b.startAgain(x)
			b.want(x, StateAttached)
			b.c.exit(x)
		}
		last := b.c.create(key("last"), networked)
		b.wait(10 * time.Millisecond)
		b.c.task(last)
		b.wait(minFinished)
		if e := b.want(last, StateAttached); e.Grade != GradeHeld {
			t.Errorf("the last job has the grade %q, want %q", e.Grade, GradeHeld)
		}
		b.halt()
		b.verify()
	})
}

// TestOthersKeepTheirAddresses: a full subnet takes nothing from a container that runs, was never
// started, chose its address, has a restart pending, or is in the middle of a restart.
func TestOthersKeepTheirAddresses(t *testing.T) {
	withSubnet(t, smallSubnet, func(b *bed) {
		kept := []*fakeContainer{
			b.job("fixed", with(labels.IP, "172.16.0.6")),
			b.job("policy", with("containerd.io/restart.status", "running")),
			b.c.create(key("created"), networked),
		}
		b.running("runs", networked)
		restarts := b.job("restarts", networked)
		b.startAgain(restarts)
		b.wait(time.Hour)
		b.c.exit(restarts)
		late := b.c.create(key("late"), networked)
		b.wait(time.Second)
		b.startAgain(restarts)
		b.wait(minFinished)
		b.want(late, StateRejected)
		if code := b.find(late).RejectCode; code != "subnet-full" {
			b.Errorf("the rejection has the code %q", code)
		}
		for _, x := range kept {
			b.want(x, StateBound)
		}
		b.wantTold(restarts, "bound attached detach attached detach attached")
		b.c.exit(restarts)
		b.wait(minFinished)
		wish := b.c.create(key("wish"), with(labels.IP, b.find(restarts).Address.String()))
		b.wait(time.Second)
		b.want(wish, StateRejected)
	})
}

// TestLostMachinesAddresses: the leases of containers that a new containerd lacks are free at once in a
// new data directory, and in a copied one as soon as a container asks for the address.
func TestLostMachinesAddresses(t *testing.T) {
	for name, leasesLeft := range map[string]int{"new directory": 0, "copied directory": 2} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			withAgent(t, func(b *bed) {
				b.dir = dir
				b.restart()
				fixed := with(labels.IP, "172.16.0.50", labels.Strict, "true")
				old := []*fakeContainer{b.running("old", fixed), b.running("other", networked)}
				b.list()
				b.wait(time.Second)
				b.halt()
				for _, x := range old {
					b.c.exit(x)
					b.c.remove(x)
				}
				b.wait(time.Second)
				b.c.id = "another"
				if leasesLeft == 0 {
					if err := os.Remove(filepath.Join(dir, serverFile)); err != nil {
						t.Fatal(err)
					}
				}
				b.start()
				b.list()
				b.wait(time.Second)
				b.wantLeases(leasesLeft)
				b.wantTold(b.running("new", fixed), "bound attached")
				b.wantLeases(max(leasesLeft, 1))
			})
		})
	}
}

// TestReclaimOfAbsentIsLimited: while containerd's records are in doubt, a request takes only the address
// that it asks for, and none once it has ended.
func TestReclaimOfAbsentIsLimited(t *testing.T) {
	for name, answers := range map[string]bool{"containerd answers": true, "containerd answers too late": false} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			withNetworks(t, nil, func(b *bed, _ *threeNetworks) {
				b.dir = dir
				b.restart()
				old := b.running("old", with(labels.Network, "default,front", labels.IP, "172.16.0.50"))
				b.relist()
				b.halt()
				b.c.exit(old)
				b.c.remove(old)
				b.wait(time.Second)
				b.c.id = "another"
				b.start()
				b.relist()
				b.wantLeases(2)

				late := time.Now().Add(4 * reclaimTimeout)
				b.c.mu.Lock()
				b.c.fail = func(key events.Key) error {
					if key == old.Key && !answers && time.Now().Before(late) {
						return events.ErrNotConnected
					}
					return nil
				}
				b.c.mu.Unlock()
				asker := b.c.create(events.Key{Namespace: "default", ID: "new"}, with(labels.IP, "172.16.0.50"))
				b.wait(time.Second)
				if answers {
					b.want(asker, StateBound)
				} else {
					b.c.remove(asker)
					b.wait(2 * time.Minute)
				}
				b.wantLeases(2)
			})
		})
	}
}
