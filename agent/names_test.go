package agent

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
)

func TestChosen(t *testing.T) {
	t.Parallel()
	const own = "/var/lib/nerdctl/1935db59/"
	for _, tc := range []struct {
		name       string
		dns        string // nerdctl's label
		resolvConf string
		hosts      string
		userRoot   bool
		want       choice
	}{
		{name: "ctr"},
		{name: "--rootfs", userRoot: true, want: choice{UserRoot: true}},
		{name: "nerdctl", dns: `{"DNSServers":null,"DNSResolvConfOptions":null,"DNSSearchDomains":null}`,
			resolvConf: own + "containers/default/web/resolv.conf", hosts: own + "etchosts/default/web/hosts",
			want: choice{ClientResolvConf: true, ClientHosts: true}},
		{name: "nerdctl --dns", dns: `{"DNSServers":["1.1.1.1"]}`, resolvConf: own + "containers/default/web/resolv.conf", want: choice{OwnResolver: true}},
		{name: "nerdctl --dns-search", dns: `{"DNSSearchDomains":["lan"]}`, want: choice{OwnResolver: true}},
		{name: "nerdctl 1", resolvConf: own + "containers/default/web/resolv.conf"},
		{name: "nerdctl -v", dns: `{}`, resolvConf: "/home/me/resolv.conf", hosts: "/home/me/hosts"},
		{name: "another container's", dns: `{}`, resolvConf: own + "containers/default/db/resolv.conf"},
	} {
		c := events.Container{Key: key("web"), UserRoot: tc.userRoot, ResolvConf: tc.resolvConf, Hosts: tc.hosts, Labels: map[string]string{}}
		if tc.dns != "" {
			c.Labels[nerdctlDNS] = tc.dns
		}
		if got := chosen(&c, labels.Trust{}); got != tc.want {
			t.Errorf("%s: %+v, want %+v", tc.name, got, tc.want)
		}
	}
}

func TestOwnNames(t *testing.T) {
	t.Parallel()
	id := strings.Repeat("0123456789abcdef", 4)
	for _, tc := range []struct {
		names    []string
		hostname string
		want     []string
	}{
		{want: []string{"0123456789ab"}},
		{names: []string{"web"}, hostname: "0123456789ab", want: []string{"web", "0123456789ab"}},
		{names: []string{"api", "my_db"}, hostname: "box", want: []string{"api", "my_db", "box", "0123456789ab"}},
		{hostname: "no name", want: []string{"0123456789ab"}},
	} {
		r := &job{container: &container{subject: subject{Key: key(id)}, hostname: tc.hostname}, record: &record{wish: &labels.Wish{Names: tc.names}}}
		if d := cmp.Diff(tc.want, r.ownNames()); d != "" {
			t.Errorf("%+v: %s", tc, d)
		}
	}
}

// fakeFiles mounts for processes that are in their root.
type fakeFiles struct {
	mu      sync.Mutex // guards all
	outside map[int]bool
	mounted []int
	names   []string
	fail    error
}

func (f *fakeFiles) Mount(_ context.Context, n Named) (bool, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.outside[n.PID] {
		return false, errors.New("not yet")
	}
	f.mounted, f.names = append(f.mounted, n.PID), n.Names
	return true, f.fail
}

func (f *fakeFiles) has(pid int) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Contains(f.mounted, pid)
}

// TestNameFiles: a program has its files before it is let go, and once. One whose runtime
// waits for the network before it changes the root has them afterwards.
func TestNameFiles(t *testing.T) {
	t.Parallel()
	withAgent(t, func(b *bed) {
		f, h := &fakeFiles{outside: map[int]bool{}}, &heldUntil{deadline: map[events.Key]time.Time{}, inTime: map[events.Key]bool{}}
		b.a.cfg.NameFiles, b.a.cfg.Hold = f, h
		x := b.running("plain", networked)
		b.want(x, StateAttached)
		if !f.has(x.proc.pid) || len(f.mounted) != 1 || !slices.Equal(f.names, []string{"plain"}) {
			t.Errorf("mounted %v, for %q", f.mounted, f.names)
		}
		if x := b.running("own", with(labels.DNS, "false")); f.has(x.proc.pid) {
			t.Error("stellar.io/dns=false was not heard")
		}
		w := b.c.create(key("waits"), networked)
		p := b.creating(w)
		f.mu.Lock()
		f.outside[p.pid] = true
		f.mu.Unlock()
		if _, _, err := b.a.Await(b.within(time.Second), w.Key, p.pid); err != nil {
			t.Fatal(err)
		}
		b.wait(100 * time.Millisecond)
		if h.released(w.Key) {
			t.Error("the process was let go before it was in its root")
		}
		f.mu.Lock()
		f.outside[p.pid] = false
		f.mu.Unlock()
		b.created(w)
		b.wait(time.Second)
		if !f.has(p.pid) || !h.released(w.Key) {
			t.Errorf("in its root: mounted %t, let go %t", f.has(p.pid), h.released(w.Key))
		}
		f.fail = errors.New("no such file")
		y := b.running("fails", networked)
		b.wait(time.Minute)
		if b.want(y, StateAttached); !h.released(y.Key) {
			t.Error("a container without its files was not let go")
		}
	})
}

func (h *heldUntil) released(k events.Key) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	_, released := h.inTime[k]
	return released
}
