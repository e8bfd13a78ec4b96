package agent

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/enginestate/nerdctlstate"
)

func TestChosen(t *testing.T) {
	t.Parallel()
	type m = map[string]string
	const conf, hosts = "/var/lib/nerdctl/1935db59/containers/default/web/resolv.conf", "/var/lib/nerdctl/1935db59/etchosts/default/web/hosts"
	ofDB := func(path string) string { return strings.Replace(path, "/web/", "/db/", 1) }
	for _, tc := range []struct {
		name string
		in   events.Container
		want choice
	}{
		{name: "ctr"},
		{"--rootfs", events.Container{UserRoot: true}, choice{UserRoot: true}},
		{"nerdctl", events.Container{ResolvConf: conf, Hosts: hosts, Labels: m{nerdctlstate.DNS: `{"DNSServers":null}`, nerdctlstate.Networks: `["none"]`}},
			choice{ClientResolvConf: true, ClientHosts: true}},
		{"--dns", events.Container{ResolvConf: conf, Labels: m{nerdctlstate.DNS: `{"DNSServers":["192.0.2.9"]}`}}, choice{OwnResolver: true, ClientResolvConf: true}},
		{"--dns-search, --dns-option", events.Container{ResolvConf: conf, Labels: m{nerdctlstate.DNS: `{"DNSSearchDomains":["lan","."],"DNSResolvConfOptions":["ndots:2 rotate"]}`}},
			choice{ClientResolvConf: true, Search: []string{"lan"}, NoHostSearch: true, Options: []string{"ndots:2", "rotate"}}},
		{"--add-host", events.Container{Hosts: hosts, Labels: m{nerdctlstate.ExtraHosts: `["a:2001:db8::1","b:x"]`}},
			choice{ClientHosts: true, ExtraHosts: []HostEntry{{netip.MustParseAddr("2001:db8::1"), "a"}}}},
		{"nerdctl before 2.0.4", events.Container{ResolvConf: conf}, choice{ClientResolvConf: true, UnrecordedDNS: true}},
		{"-v", events.Container{ResolvConf: "/home/me/resolv.conf", Hosts: "/home/me/hosts", Labels: m{nerdctlstate.DNS: `{}`}}, choice{}},
		{"-v of another container's file", events.Container{ResolvConf: ofDB(conf), Labels: m{nerdctlstate.DNS: `{}`}}, choice{}},
		{"--network container:db", events.Container{ResolvConf: ofDB(conf), Hosts: ofDB(hosts), NetNS: events.NetNSPath, Labels: m{nerdctlstate.DNS: `{}`, nerdctlstate.Networks: `["container:db"]`}},
			choice{ClientResolvConf: true, ClientHosts: true, networkOf: "db"}},
		{"two networks", events.Container{Labels: m{nerdctlstate.Networks: `["stellar","bridge"]`}}, choice{cniNetworks: []string{"stellar", "bridge"}}},
		{"the image's labels", events.Container{HasImage: true, Labels: m{nerdctlstate.DNS: `{"DNSServers":["192.0.2.9"]}`, nerdctlstate.ExtraHosts: `["a:192.0.2.9"]`}}, choice{}},
	} {
		tc.in.Key = key("web")
		if d := cmp.Diff(tc.want, chosen(&tc.in), cmp.AllowUnexported(choice{}), cmpopts.EquateComparable(netip.Addr{})); d != "" {
			t.Errorf("%s (-want +got):\n%s", tc.name, d)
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
		c := &container{subject: subject{Key: key(id)}, hostname: tc.hostname}
		if d := cmp.Diff(tc.want, c.ownNames(&record{config: &labels.Wish{Names: tc.names}})); d != "" {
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

func (f *fakeFiles) Mount(_ context.Context, n Named) (ResolvConf, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.outside[n.PID] {
		return ResolvConf{}, errors.New("not yet")
	}
	f.mounted, f.names = append(f.mounted, n.PID), n.Names
	if f.fail != nil {
		return ResolvConf{State: ResolvConfFailed, Reason: f.fail.Error()}, f.fail
	}
	return ResolvConf{State: ResolvConfStellar}, nil
}

func (*fakeFiles) Hostname(Process, string) (string, error) { return "", nil }

func (*fakeFiles) Withdraw(context.Context, Named, bool) error { return nil }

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
		f, h := &fakeFiles{outside: map[int]bool{}}, newHeldUntil()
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
		for _, e := range b.a.Endpoints() {
			want := map[string]ResolvConfState{"plain": ResolvConfStellar, "waits": ResolvConfStellar, "own": ResolvConfOwn, "fails": ResolvConfFailed}[e.Key.ID]
			if e.ResolvConf.State != want {
				t.Errorf("%s: resolv.conf is %+v, want %s", e.Key, e.ResolvConf, want)
			}
		}
	})
}

func (h *heldUntil) released(k events.Key) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	_, released := h.inTime[k]
	return released
}
