package netsetup

import (
	"context"
	"errors"
	"os"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/testx/wait"
)

// TestQuickAudit: a watch without a subscription stands for a kernel that announces nothing. It
// skips the routes until a notification, a failure or the limit.
func TestQuickAudit(t *testing.T) {
	t.Parallel()
	b := newBed(t, routedMode).ensure()
	c := b.attach("172.16.0.2")
	w := &watcher{n: b.n, wake: make(chan struct{}, 1)}
	audit := func() {
		t.Helper()
		if err := w.periodicAudit(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	wait.Until(t, "the link is up", func() error { return errors.Join(w.audit(t.Context()), b.attached(c)) })
	for name, cause := range map[string]func(){
		"a notification": func() { w.classify(unix.RTM_NEWROUTE, make([]byte, unix.SizeofRtMsg)) },
		"a failure":      func() { w.try(t.Context(), func(context.Context) error { return errors.New("failed") }) },
		"the limit": func() {
			for range maxQuickAudits - 1 {
				audit()
			}
		},
	} {
		b.host.Run(t, "ip", "route", "del", "172.16.0.2")
		audit()
		if b.attached(c) == nil {
			t.Fatalf("%s: the audit before it has read the routes", name)
		}
		cause()
		audit()
		if err := b.attached(c); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
	}
}

// TestConcernsAudit: a host that learns neighbours is still idle.
func TestConcernsAudit(t *testing.T) {
	t.Parallel()
	b := newBed(t).ensure()
	c := b.attach("172.16.0.2")
	w := &watcher{n: b.n}
	for _, tt := range []struct {
		name string
		msg  netlink.Ndmsg
		want bool
	}{
		{"learned neighbour", netlink.Ndmsg{Family: unix.AF_INET, State: unix.NUD_REACHABLE}, false},
		{"permanent neighbour", netlink.Ndmsg{Family: unix.AF_INET6, State: unix.NUD_PERMANENT}, true},
		{"FDB of another bridge", netlink.Ndmsg{Family: unix.AF_BRIDGE, Index: loIndex}, false},
		{"FDB of a host end", netlink.Ndmsg{Family: unix.AF_BRIDGE, Index: uint32(c.ep.HostIndex)}, true},
	} {
		if got := w.concernsAudit(unix.RTM_NEWNEIGH, tt.msg.Serialize()); got != tt.want {
			t.Errorf("%s: %v, want %v", tt.name, got, tt.want)
		}
	}
}

// TestInterruptedDumpDelaysRetry checks that the pause after an interrupted dump grows with the time that the dump took.
func TestInterruptedDumpDelaysRetry(t *testing.T) {
	t.Parallel()
	const dumpTime = 20 * time.Millisecond
	w := &watcher{n: newBed(t).n}
	var failedAt time.Time
	w.try(t.Context(), func(context.Context) error {
		<-time.After(dumpTime)
		failedAt = time.Now()
		return netlink.ErrDumpInterrupted
	})
	if !w.interrupted {
		t.Fatal("no retry is planned")
	}
	if pause := w.retryAt.Sub(failedAt); pause < interruptedPause*dumpTime {
		t.Errorf("the retry follows after %v, want at least %v", pause, interruptedPause*dumpTime)
	}
}

// TestReadHostFile: a kept descriptor follows the value, and the name to a new interface.
func TestReadHostFile(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	const add = "ip link add one type veth peer name two; "
	for _, step := range []struct{ script, want string }{
		{add + "sysctl net.ipv4.conf.one.arp_ignore=1", "1"},
		{"sysctl net.ipv4.conf.one.arp_ignore=2", "2"},
		{"ip link set one name old; ip link set two name one; sysctl net.ipv4.conf.one.arp_ignore=3", "3"},
		{"ip link del one; " + add + "sysctl net.ipv4.conf.one.arp_ignore=8", "8"},
		{"ip link del one", ""},
	} {
		b.host.Run(t, "sh", "-ec", step.script)
		got, err := b.n.readHostFile(sysctlConf4("one", "arp_ignore"))
		if got != step.want || errors.Is(err, os.ErrNotExist) != (step.want == "") {
			t.Errorf("after %q: %q, %v; want %q", step.script, got, err, step.want)
		}
	}
}
