package agent

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
)

// fakeUTS is a NameFiles whose processes have the host name "machine" until they get another one.
type fakeUTS struct {
	mu       sync.Mutex // guards the fields below
	isLate   bool       // the programs have started, and so keep their names
	hostname map[int]string
	mounted  map[int]Named
}

func (f *fakeUTS) Hostname(proc Process, wanted string) (string, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if wanted != "" && !f.isLate {
		f.hostname[proc.PID()] = wanted
	}
	return cmp.Or(f.hostname[proc.PID()], "machine"), nil
}

func (f *fakeUTS) Mount(_ context.Context, n Named) (ResolvConf, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mounted[n.PID] = n
	return ResolvConf{State: ResolvConfStellar}, nil
}

func (*fakeUTS) Withdraw(context.Context, Named, bool) error { return nil }

func TestTaskGetsHostname(t *testing.T) {
	t.Parallel()
	withAgent(t, func(b *bed) {
		f := &fakeUTS{hostname: map[int]string{}, mounted: map[int]Named{}}
		b.a.cfg.NameFiles = f
		ownUTS := func(x *fakeContainer) { x.NewUTS = true }
		want := func(x *fakeContainer, set, full string, names ...string) {
			t.Helper()
			f.mu.Lock()
			defer f.mu.Unlock()
			if n := f.mounted[x.proc.pid]; f.hostname[x.proc.pid] != set || n.FullHostname != full || !slices.Equal(n.Names, names) {
				t.Errorf("%s: set %q, full host name %q, names %q; want %q, %q, %q", x.ID, f.hostname[x.proc.pid], n.FullHostname, n.Names, set, full, names)
			}
		}
		plain := b.running("plain", networked, ownUTS)
		want(plain, "plain", "plain", "plain")
		want(b.running("mq", with(labels.Hostname, "rabbit1"), ownUTS), "rabbit1", "rabbit1", "rabbit1", "mq")
		long := strings.Repeat("a.", 40) + "test"
		want(b.running("long", with(labels.Hostname, long), ownUTS), "long", "long", long, "long")
		want(b.running("own-files", with(labels.DNS, "false"), ownUTS), "own-files", "")
		want(b.running("shares-uts", networked), "", "", "shares-uts", "machine")
		want(b.running("chosen", networked, ownUTS, func(x *fakeContainer) { x.Hostname = "box" }), "", "box", "chosen", "box")
		joinsPlain := func(x *fakeContainer) { x.ns, x.NetNS = plain.proc.ns, events.NetNSPath }
		want(b.running("guest", networked, ownUTS, joinsPlain), "plain", "plain", "guest", "plain")

		f.mu.Lock()
		f.isLate = true
		f.mu.Unlock()
		want(b.running("late", networked, ownUTS), "", "", "late", "machine")
	})
}

// fakeSpecs stores host names in the records of a fakeContainerd, which reports each write by an event.
type fakeSpecs struct {
	c      *fakeContainerd
	err    error // guarded by c.mu, as is writes
	writes int
}

func (f *fakeSpecs) store(_ context.Context, key events.Key, _ time.Time, name string) error {
	f.c.mu.Lock()
	x, err := f.c.all[key], f.err
	if err == nil {
		x.StoredHostname = name
		f.writes++
	}
	f.c.mu.Unlock()
	if err == nil {
		f.c.tell(events.Hint{Key: key, Topic: events.ContainerUpdate})
	}
	return err
}

func (f *fakeSpecs) fail(err error) {
	f.c.mu.Lock()
	defer f.c.mu.Unlock()
	f.err = err
}

func TestHostnameIsStoredInSpec(t *testing.T) {
	t.Parallel()
	withAgent(t, func(b *bed) {
		specs := &fakeSpecs{c: b.c}
		b.a.cfg.NameFiles = &fakeUTS{hostname: map[int]string{}, mounted: map[int]Named{}}
		b.a.cfg.StoreHostname = specs.store
		ownUTS := func(x *fakeContainer) { x.NewUTS = true }
		want := func(x *fakeContainer, stored string, writes int) {
			t.Helper()
			b.wait(2 * storeHostnameRetry)
			b.c.mu.Lock()
			defer b.c.mu.Unlock()
			if x.StoredHostname != stored || specs.writes != writes {
				t.Errorf("%s has the host name %q after %d writes, want %q after %d", x.ID, x.StoredHostname, specs.writes, stored, writes)
			}
			specs.writes = 0
		}
		mq := b.running("mq", networked, ownUTS)
		want(mq, "mq", 1)
		joinsMQ := func(x *fakeContainer) { x.ns, x.NetNS = mq.proc.ns, events.NetNSPath }
		want(b.running("guest", networked, ownUTS, joinsMQ), "mq", 1)
		want(b.running("shares-uts", networked), "", 0)
		want(b.running("chosen", networked, ownUTS, func(x *fakeContainer) { x.Hostname = "box" }), "", 0)
		want(b.running("unlabelled", nil, ownUTS), "", 0)

		stopped := b.c.create(key("stopped"), networked, ownUTS)
		want(stopped, "stopped", 1)
		b.c.update(stopped, with(labels.Hostname, "first"))
		b.wait(storeHostnameDelay / 2)
		b.c.update(stopped, with(labels.Hostname, "second"))
		want(stopped, "second", 2)
		b.c.update(stopped, with(labels.Hostname, "not a name"))
		want(stopped, "second", 0)
		specs.fail(errors.New("containerd is busy"))
		b.c.update(stopped, with(labels.Hostname, "third"))
		want(stopped, "second", 0)
		specs.fail(nil)
		want(stopped, "third", 1)
		b.c.update(stopped, nil)
		want(stopped, "", 1)
	})
}
