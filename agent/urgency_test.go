package agent

import (
	"testing"
	"time"

	"stellar.io/stellar/events"
)

// TestInspectionsOfOneLife counts how often the agent asks containerd about a container that is created, runs briefly and
// is removed.
func TestInspectionsOfOneLife(t *testing.T) {
	withAgent(t, func(b *bed) {
		x := b.c.create(key("bystander"), nil)
		for _, step := range []func(*fakeContainer){func(x *fakeContainer) { b.c.task(x) }, b.c.run, b.c.exit, b.c.remove} {
			b.wait(10 * time.Millisecond)
			step(x)
		}
		b.wait(2 * postponeFor)
		if got := b.c.looked(x.Key); got != 2 {
			b.Errorf("%d inspections, want one after the creation and one after the removal", got)
		}
	})
}

// TestEventsDuringDetach counts the inspections after the exit of a labelled container. The process handle reports the exit
// first, so containerd's events arrive while the agent is already detaching the endpoint.
func TestEventsDuringDetach(t *testing.T) {
	withAgent(t, func(b *bed) {
		x := b.running("web", with())
		b.wait(2 * postponeFor)
		before := b.c.looked(x.Key)
		var delayed []events.Hint
		b.c.filter = func(h events.Hint) int {
			delayed = append(delayed, h)
			return 0
		}
		b.c.exit(x)
		b.c.filter = nil
		time.Sleep(100 * time.Microsecond) // An inspection takes a millisecond.
		for _, h := range delayed {
			b.a.Hint(h)
		}
		b.wait(postponeFor / 2)
		b.want(x, StateBound)
		b.wantLinks(0)
		if got := b.c.looked(x.Key) - before; got != 1 {
			b.Errorf("%d inspections after the exit, want 1", got)
		}
	})
}

// TestEventDuringPassIsNotDelayed checks that a task is attached at once if its event arrives during an inspection that
// does not see the task yet.
func TestEventDuringPassIsNotDelayed(t *testing.T) {
	withAgent(t, func(b *bed) {
		x := b.c.create(key("web"), with())
		time.Sleep(1100 * time.Microsecond) // containerd has answered, and the agent is allocating the address.
		if !b.a.queue.busy(subject{Key: x.Key}) || b.c.looked(x.Key) != 1 {
			b.Fatal("the first pass is not running, or has not inspected the container")
		}
		b.c.task(x)
		b.wait(10 * time.Millisecond)
		b.want(x, StateAttached)
	})
}

// TestPostponedInspectionFollows checks that the agent learns of a task that needs no action, and that a label still takes
// effect at once meanwhile.
func TestPostponedInspectionFollows(t *testing.T) {
	withAgent(t, func(b *bed) {
		plain, relabelled := b.c.create(key("plain"), nil), b.c.create(key("relabelled"), nil)
		b.wait(10 * time.Millisecond)
		for _, x := range []*fakeContainer{plain, relabelled} {
			b.c.task(x)
			b.c.run(x)
		}
		b.c.update(relabelled, with())
		b.wait(postponeFor / 2)
		b.want(relabelled, StateAttached)
		before := b.c.looked(plain.Key)
		b.wait(postponeFor)
		if got := b.c.looked(plain.Key) - before; got != 1 {
			b.Errorf("%d inspections after the delay, want 1", got)
		}
	})
}

// TestEventsThatCannotWait checks the containers whose task events need action although they request no network.
func TestEventsThatCannotWait(t *testing.T) {
	withAgent(t, func(b *bed) {
		main, sidecar := b.running("main", nil), b.running("sidecar", nil)
		b.a.mu.Lock()
		defer b.a.mu.Unlock()
		canWait := func(x *fakeContainer) bool {
			return b.a.canPostpone(subject{Key: x.Key}, events.Hint{Key: x.Key, Topic: events.TaskExit})
		}
		if !canWait(main) || !canWait(sidecar) {
			b.Fatal("the exit of an unrelated container cannot wait")
		}
		b.a.containers[subject{Key: sidecar.Key}].shared.networkOf = main.Key.ID
		if canWait(main) || canWait(sidecar) {
			b.Errorf("exits that can wait: the main container's %t, the sidecar's %t", canWait(main), canWait(sidecar))
		}
	})
}
