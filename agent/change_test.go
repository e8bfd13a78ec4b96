package agent

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"stellar.io/stellar/agent/labels"
)

// changeLog collects the calls of Config.OnChange.
type changeLog struct {
	mu   sync.Mutex
	list []Change
	read func() // if set, it is called at each change
}

func (l *changeLog) add(change Change) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.list = append(l.list, change)
	if l.read != nil {
		l.read()
	}
}

// take returns the changes since the previous call.
func (l *changeLog) take() (list []Change) {
	l.mu.Lock()
	defer l.mu.Unlock()
	list, l.list = l.list, nil
	return list
}

// TestChangesAreSignalled follows the agent with a reader that reads only when it is signalled.
func TestChangesAreSignalled(t *testing.T) {
	t.Parallel()
	withAgent(t, func(b *bed) {
		view := func() string {
			connected, _, _ := b.a.Containerd()
			return fmt.Sprintf("%+v %+v %t", b.a.Endpoints(), b.l.All(), connected)
		}
		var seen string
		b.changes.read = func() { seen = view() }
		var x *fakeContainer
		for _, step := range []struct {
			name      string
			do        func()
			movesLink bool
		}{
			{"create", func() { x = b.c.create(key("web"), networked) }, false},
			{"start", func() { b.c.task(x); b.c.run(x) }, true},
			{"new alias", func() { b.c.update(x, with(labels.Aliases, "www")) }, false},
			{"new readiness probe", func() { b.c.update(x, with(labels.Aliases, "www", labels.Ready, "80")) }, false},
			{"exit", func() { b.c.exit(x) }, true},
			{"remove", func() { b.c.remove(x) }, false},
			{"containerd stops", func() { b.a.Connected(false, nil) }, false},
		} {
			before := view()
			b.changes.take()
			step.do()
			b.wait(time.Minute)
			if now := view(); now == before || now != seen {
				t.Errorf("%s: the agent went from\n%s\nto\n%s\nand the reader has seen\n%s", step.name, before, now, seen)
			}
			if got := slices.Contains(b.changes.take(), InterfaceChanged); got != step.movesLink {
				t.Errorf("%s: InterfaceChanged is %t", step.name, got)
			}
		}
	})
}

func TestNoSignalWithoutChange(t *testing.T) {
	t.Parallel()
	withAgent(t, func(b *bed) {
		web := b.running("web", networked)
		b.changes.take()
		plain := b.running("plain", nil)
		b.c.exit(plain)
		b.wait(time.Second)
		b.c.remove(plain)
		b.c.update(web, networked)
		b.a.Record("repair", "10.0.0.0/24", "route restored")
		b.list()
		b.wait(time.Minute)
		if got := b.changes.take(); len(got) > 0 {
			t.Errorf("changes: %v, want none", got)
		}
	})
}
