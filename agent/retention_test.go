package agent

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/ipam"
)

// longPause outlasts every grace period of a missing container.
const longPause = doubtPause + time.Minute

// outageBed is a bed with Docker's containers, on a node that can lose its leader and pass its contact limit.
type outageBed struct {
	*bed
	root                         string // has a directory for each container that Docker has not removed
	leaderless, expired, removed atomic.Bool
}

func (b *outageBed) MustRetain(context.Context, ipam.Owner) bool {
	return b.leaderless.Load() && !b.removed.Load()
}

func (b *outageBed) CanBind(context.Context) bool { return !b.expired.Load() && !b.removed.Load() }

// managedNetworks has saved that Docker's network mesh is managed.
type managedNetworks struct{ *someNetworks }

func (managedNetworks) ManagedNetwork(name string) (string, error) {
	return map[string]string{"mesh": ipam.DefaultNetwork}[name], nil
}

func withOutages(t *testing.T, subnet string, test func(*outageBed)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		b := &outageBed{bed: newBed(t, subnet), root: t.TempDir()}
		networks := &someNetworks{}
		networks.names.Store(&[]string{ipam.DefaultNetwork, "front", "back"})
		b.retention, b.networks, b.kernel, b.dir = b, managedNetworks{networks}, &dockerKernel{fakeKernel: b.k}, t.TempDir()
		b.l.fail = func(op string) error {
			if op == "bind" && !b.CanBind(t.Context()) {
				return errors.New("no new address")
			}
			return nil
		}
		b.start()
		b.c.create(key("bystander"), nil) // An empty listing would make the agent wait longer before each release.
		b.list()
		test(b)
		b.halt()
		b.verify()
	})
}

func (b *outageBed) passContactLimit() {
	b.leaderless.Store(true)
	b.expired.Store(true)
}

// endOutage returns when the agent has had time to release all retained leases and to retry all containers.
func (b *outageBed) endOutage() {
	b.leaderless.Store(false)
	b.expired.Store(false)
	b.wait(2 * time.Minute)
}

// dockerStart starts a container as dockerd does, with a new record in containerd.
func (b *outageBed) dockerStart(d dockerstate.Container) *fakeContainer {
	d.Dir = filepath.Join(b.root, d.ID)
	if err := os.MkdirAll(d.Dir, 0o700); err != nil {
		b.Fatal(err)
	}
	b.wait(time.Millisecond) // No two records have the same creation time.
	x := b.c.create(events.Key{Namespace: dockerstate.Namespace, ID: d.ID}, d.Labels, func(x *fakeContainer) { x.Docker, x.CNI = &d, true })
	b.c.task(x)
	b.wait(10 * time.Millisecond)
	b.c.run(x)
	b.wait(time.Second)
	return x
}

func (b *outageBed) dockerStop(x *fakeContainer) {
	b.c.exit(x)
	b.c.remove(x)
}

func (b *outageBed) dockerRemove(x *fakeContainer) {
	if err := os.Remove(x.Docker.Dir); err != nil {
		b.Fatal(err)
	}
}

// whileAgentStopped stops the agent, calls fn, and starts a new agent.
func (b *outageBed) whileAgentStopped(fn func()) {
	b.halt()
	fn()
	b.start()
	b.list()
	b.wait(time.Second)
}

// cutPower restarts a container as a power cut does. The agent starts before dockerd, and so finds the container's
// record in containerd, but no task and no bridge.
func (b *outageBed) cutPower(x *fakeContainer, leases int) *fakeContainer {
	kernel := b.kernel.(*dockerKernel)
	b.whileAgentStopped(func() {
		b.c.exit(x)
		kernel.noBridges.Store(true)
	})
	b.wait(longPause)
	b.wantLeases(leases)
	b.c.remove(x)
	b.wait(time.Second)
	kernel.noBridges.Store(false)
	return b.dockerStart(*x.Docker)
}

// addressesOf returns the addresses on the links of a container's task, sorted.
func (b *outageBed) addressesOf(x *fakeContainer) (addrs []netip.Addr) {
	b.k.mu.Lock()
	defer b.k.mu.Unlock()
	for _, l := range b.k.links {
		if x.proc != nil && l.ns == x.proc.ns {
			addrs = append(addrs, l.Addr)
		}
	}
	slices.SortFunc(addrs, netip.Addr.Compare)
	return addrs
}

func (b *outageBed) wantAddresses(x *fakeContainer, want []netip.Addr) {
	b.Helper()
	if got := b.addressesOf(x); len(want) == 0 || !slices.Equal(got, want) {
		b.Errorf("%s has the addresses %v, want %v", x.Key, got, want)
	}
	b.want(x, StateAttached)
}

// wantRetained checks that a stopped container is not shown, and that its leases are neither attached nor leaked.
func (b *outageBed) wantRetained(x *fakeContainer, leases int) {
	b.Helper()
	b.want(x, "")
	b.wantLeases(leases)
	b.wantLinks(0)
	if _, listed := b.a.Containers()[x.Key]; listed {
		b.Errorf("the stopped container %s is listed", x.Key)
	}
	for _, l := range b.l.All() {
		if l.Attached || !b.a.Knows(l.Owner) {
			b.Errorf("retained lease %+v; the agent knows its owner: %t", l, b.a.Knows(l.Owner))
		}
	}
}

func labelledDocker(id string) dockerstate.Container {
	return dockerstate.Container{ID: id, Name: id, Labels: networked}
}

// TestRetainedLease restarts a Docker container in several ways, on a node that grants no lease.
func TestRetainedLease(t *testing.T) {
	t.Parallel()
	containers := map[string]dockerstate.Container{
		"own interface":      labelledDocker("db"),
		"Docker's interface": {ID: "db", Networks: []string{"mesh"}},
		"two networks":       {ID: "db", Labels: map[string]string{labels.Network: "front,back"}},
		"published port":     {ID: "db", Labels: with(labels.Publish, "8080:80")},
		"managed, own MTU":   {ID: "db", Networks: []string{"mesh"}, Labels: map[string]string{labels.MTU: "1300"}},
		"managed and label":  {ID: "db", Networks: []string{"mesh"}, Labels: map[string]string{labels.Network: "front"}},
	}
	restarts := map[string]func(b *outageBed, x *fakeContainer, leases int) *fakeContainer{
		"at once": func(b *outageBed, x *fakeContainer, _ int) *fakeContainer {
			b.dockerStop(x)
			return b.dockerStart(*x.Docker)
		},
		"after a long pause": func(b *outageBed, x *fakeContainer, leases int) *fakeContainer {
			b.dockerStop(x)
			b.wait(longPause)
			b.list()
			b.wait(time.Second)
			b.wantRetained(x, leases)
			return b.dockerStart(*x.Docker)
		},
		"without events": func(b *outageBed, x *fakeContainer, _ int) *fakeContainer {
			b.c.filter = func(events.Hint) int { return 0 }
			b.dockerStop(x)
			x = b.dockerStart(*x.Docker)
			b.list()
			b.wait(time.Second)
			b.c.filter = nil
			return x
		},
		"while the agent is stopped": func(b *outageBed, x *fakeContainer, _ int) *fakeContainer {
			b.whileAgentStopped(func() {
				b.dockerStop(x)
				x = b.dockerStart(*x.Docker)
			})
			return x
		},
		"after a power cut": (*outageBed).cutPower,
		"after a reboot": func(b *outageBed, x *fakeContainer, leases int) *fakeContainer {
			b.whileAgentStopped(func() {
				b.dockerStop(x)
				for _, l := range b.l.All() {
					b.l.Attached(l.Owner, false) // A new holder learns this from the kernel.
				}
			})
			b.wantRetained(x, leases)
			b.wait(longPause)
			return b.dockerStart(*x.Docker)
		},
	}
	for kind, d := range containers {
		for how, restart := range restarts {
			t.Run(kind+"/"+how, func(t *testing.T) {
				t.Parallel()
				withOutages(t, bedSubnet, func(b *outageBed) {
					x := b.dockerStart(d)
					had := b.addressesOf(x)
					b.passContactLimit()
					for range 2 {
						x = restart(b, x, len(had))
						b.wantAddresses(x, had)
					}

					b.endOutage()
					b.restart()
					b.wait(time.Minute)
					b.wantAddresses(x, had)
					if n := b.l.releases.Load(); n != 0 {
						b.Errorf("%d leases were released", n)
					}

					b.dockerStop(x)
					b.wait(time.Second)
					b.wantLeases(0)
				})
			})
		}
	}
}

func TestRetainedLeaseEndsWithTheOutage(t *testing.T) {
	t.Parallel()
	withOutages(t, bedSubnet, func(b *outageBed) {
		stopped, removed := b.dockerStart(labelledDocker("stopped")), b.dockerStart(labelledDocker("removed"))
		ofCtr := b.running("ctr", networked)
		b.passContactLimit()
		for _, x := range []*fakeContainer{stopped, removed, ofCtr} {
			b.dockerStop(x)
		}
		b.dockerRemove(removed)
		b.wait(longPause)
		b.wantRetained(stopped, 2)

		b.endOutage()
		b.wantLeases(0)
		if n := len(b.a.containers); n != 1 {
			b.Errorf("the agent has %d containers, want only the bystander", n)
		}
	})
}

// TestRetainedLeaseIsNotForASuccessor checks that the address history authorizes no address.
func TestRetainedLeaseIsNotForASuccessor(t *testing.T) {
	t.Parallel()
	withOutages(t, bedSubnet, func(b *outageBed) {
		old := b.dockerStart(dockerstate.Container{ID: "old", Name: "db", Labels: networked})
		b.passContactLimit()
		b.dockerStop(old)
		successor := b.dockerStart(dockerstate.Container{ID: "new", Name: "db", Labels: networked})
		b.wait(longPause)
		b.want(successor, StateRetrying)
		b.wantRetained(old, 1)

		b.endOutage()
		b.want(successor, StateAttached)
		b.wantLeases(1)
	})
}

// TestRetainedLeaseYields checks that retention costs other containers nothing before the contact limit.
func TestRetainedLeaseYields(t *testing.T) {
	t.Parallel()
	fixed := with(labels.IP, "172.16.0.2")
	for name, tt := range map[string]struct {
		subnet    string
		old, next dockerstate.Container
	}{
		"to a successor":     {bedSubnet, labelledDocker("db"), dockerstate.Container{ID: "new", Name: "db", Labels: networked}},
		"to a fixed address": {bedSubnet, labelledDocker("db"), dockerstate.Container{ID: "other", Labels: fixed}},
		"in a full subnet":   {"172.16.0.0/30", labelledDocker("db"), labelledDocker("other")},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withOutages(t, tt.subnet, func(b *outageBed) {
				old := b.dockerStart(tt.old)
				b.leaderless.Store(true)
				b.dockerStop(old)
				b.wait(time.Minute)
				b.wantRetained(old, 1)
				b.want(b.dockerStart(tt.next), StateAttached)
				b.wantLeases(1)
			})
		})
	}
}

func TestRetentionBeforeTheContactLimit(t *testing.T) {
	t.Parallel()
	withOutages(t, bedSubnet, func(b *outageBed) {
		stopped, removed := b.dockerStart(labelledDocker("stopped")), b.dockerStart(labelledDocker("removed"))
		had := b.addressesOf(stopped)
		b.leaderless.Store(true)
		b.dockerStop(stopped)
		b.dockerStop(removed)
		b.dockerRemove(removed)
		b.wait(time.Minute)
		b.wantRetained(stopped, 1)

		b.passContactLimit()
		b.wantAddresses(b.dockerStart(*stopped.Docker), had)
	})
}

// TestRemovedNodeUsesNoRetainedLease starts the container before and after the agent has released its lease.
func TestRemovedNodeUsesNoRetainedLease(t *testing.T) {
	t.Parallel()
	for _, pause := range []time.Duration{0, time.Minute} {
		withOutages(t, bedSubnet, func(b *outageBed) {
			x := b.dockerStart(labelledDocker("db"))
			b.passContactLimit()
			b.dockerStop(x)
			b.wait(time.Second)
			b.wantRetained(x, 1)

			b.removed.Store(true)
			b.wait(pause)
			b.want(b.dockerStart(*x.Docker), StateRetrying)
			b.wantLinks(0)
			b.wantLeases(0)
		})
	}
}

// TestInheritedLeaseTrustsNoImageLabel checks that an earlier run's lease is no proof that the user set the labels.
func TestInheritedLeaseTrustsNoImageLabel(t *testing.T) {
	t.Parallel()
	withOutages(t, bedSubnet, func(b *outageBed) {
		x := b.dockerStart(labelledDocker("db"))
		b.passContactLimit()
		b.dockerStop(x)
		b.wait(time.Second)
		b.c.change = func(c *events.Container) { c.ImageLabels = networked }
		b.want(b.dockerStart(*x.Docker), StateRejected)
		b.wantLinks(0)
	})
}

// TestRetentionHistories runs random histories. The fake kernel reports an address that is on two links or has no lease.
func TestRetentionHistories(t *testing.T) {
	t.Parallel()
	for seed := range uint64(10) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			withOutages(t, bedSubnet, func(b *outageBed) {
				h := &retentionHistory{b, rand.New(rand.NewPCG(seed, 0)), map[string]*fakeContainer{}, map[string][]netip.Addr{}}
				for range 60 {
					h.step()
					h.check()
				}
				b.endOutage()
				b.wantLeases(len(h.running))
				b.wantLinks(len(h.running))
			})
		})
	}
}

type retentionHistory struct {
	*outageBed
	rng     *rand.Rand
	running map[string]*fakeContainer
	// promised has the address of each container that has run with an address during the present outage.
	promised map[string][]netip.Addr
}

func (h *retentionHistory) step() {
	id := fmt.Sprint("c", h.rng.IntN(4))
	toggle := func() {
		if x := h.running[id]; x != nil {
			h.dockerStop(x)
			delete(h.running, id)
			return
		}
		h.running[id] = h.dockerStart(labelledDocker(id))
	}
	switch h.rng.IntN(10) {
	case 0:
		h.passContactLimit()
	case 1:
		h.endOutage()
		clear(h.promised)
	case 2:
		h.restart()
	case 3:
		h.whileAgentStopped(toggle)
	case 4:
		h.wait(longPause)
	case 5, 6:
		toggle()
		toggle()
	default:
		toggle()
	}
}

func (h *retentionHistory) check() {
	for id, x := range h.running {
		got := h.addressesOf(x)
		switch promised := h.promised[id]; {
		case len(promised) > 0:
			h.wantAddresses(x, promised)
		case h.expired.Load():
			h.promised[id] = got
		case len(got) != 1:
			h.Errorf("%s has the addresses %v outside an outage", id, got)
		}
	}
}
