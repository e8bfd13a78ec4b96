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
