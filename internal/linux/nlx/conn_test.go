package nlx

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"go.uber.org/goleak"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/testx"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func dial(t testing.TB, ns *testx.NetNS, protocol int) *Conn {
	t.Helper()
	c, err := Dial(netns.NsHandle(ns.FD), protocol)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func mustLink(t testing.TB, c *Conn, name string) Link {
	t.Helper()
	l, err := c.LinkByName(name)
	must(t, err)
	return l
}

// TestDump: an interrupted listing is repeated, and a partial one is never returned.
func TestDump(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name            string
		err             error
		failures, calls int
		want            []int
	}{
		{"complete", nil, 0, 1, []int{1, 2}},
		{"interrupted", netlink.ErrDumpInterrupted, maxDumpAttempts - 1, maxDumpAttempts, []int{1, 2}},
		{"always interrupted", netlink.ErrDumpInterrupted, maxDumpAttempts, maxDumpAttempts, nil},
		{"refused", unix.EPERM, 1, 1, nil},
	} {
		calls := 0
		got, err := Dump(func() ([]int, error) {
			calls++
			if calls <= tt.failures {
				return []int{1}, tt.err
			}
			return []int{1, 2}, nil
		})
		if !cmp.Equal(got, tt.want) || calls != tt.calls || (tt.want == nil) != (err != nil) || err != nil && !errors.Is(err, tt.err) {
			t.Errorf("%s: %v, %v after %d calls", tt.name, got, err, tt.calls)
		}
	}
}

// TestDumpRetriesInKernel: a link that appears in the middle of a real dump is in the result.
func TestDumpRetriesInKernel(t *testing.T) {
	t.Parallel()
	ns := testx.NewNetNS(t)
	c, other := dial(t, ns, unix.NETLINK_ROUTE), dial(t, ns, unix.NETLINK_ROUTE)
	const links = 100 // several datagrams
	for i := range links {
		must(t, c.LinkAdd(bridge(fmt.Sprintf("br%d", i))))
	}
	starts := 0
	got, err := dump(c, func(b []byte) (int32, bool) {
		index := nl.DeserializeIfInfomsg(b).Index
		if index == 1 {
			starts++
			if starts == 1 {
				must(t, other.LinkAdd(bridge("late")))
			}
		}
		return index, true
	}, unix.RTM_GETLINK, ifInfo(0))
	if err != nil || starts != 2 || len(got) != links+2 {
		t.Errorf("%d links after %d dumps, %v; want %d after 2", len(got), starts, err, links+2)
	}
}

func bridge(name string) *netlink.Bridge {
	attrs := netlink.NewLinkAttrs()
	attrs.Name = name
	return &netlink.Bridge{LinkAttrs: attrs}
}

// TestListUnderChurn: no list is ever short while links come and go.
func TestListUnderChurn(t *testing.T) {
	ns := testx.NewNetNS(t)
	c, churn := dial(t, ns, unix.NETLINK_ROUTE), dial(t, ns, unix.NETLINK_ROUTE)
	const fixed = 20
	for i := range fixed {
		must(t, c.LinkAdd(bridge(fmt.Sprintf("fixed%d", i))))
	}
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer func() { cancel(); wg.Wait() }()
	wg.Go(func() {
		defer cancel()
		for i := 0; i < 100 && ctx.Err() == nil; i++ {
			b := bridge(fmt.Sprintf("churn%d", i))
			b.Group = 99
			err := churn.LinkAdd(b)
			if err == nil && i%50 == 49 {
				err = churn.LinkDelGroup(99)
			}
			if err != nil {
				t.Error(err)
			}
		}
	})
	for last := false; !last; {
		last = ctx.Err() != nil // one more list when the churn is over
		links, err := c.LinkList()
		if errors.Is(err, netlink.ErrDumpInterrupted) && !last {
			continue
		}
		must(t, err)
		if last && len(links) != fixed+1 {
			t.Errorf("%d links after the group was deleted, want %d", len(links), fixed+1)
		}
		links = slices.DeleteFunc(links, func(l Link) bool { return !strings.HasPrefix(l.Name, "fixed") })
		if len(links) != fixed {
			t.Errorf("%d of %d links in the list", len(links), fixed)
		}
	}
}

// TestSequence: it stops at the first error that is not ignored, and names the operation.
func TestSequence(t *testing.T) {
	t.Parallel()
	c := dial(t, testx.NewNetNS(t), unix.NETLINK_ROUTE)
	add := func(name string, ignore error) Request {
		return Request{Op: "add " + name, Ignore: ignore, Send: func() error { return c.LinkAdd(bridge(name)) }}
	}
	err := Sequence(add("a", nil), add("a", unix.EEXIST), add("b", nil), add("b", unix.ENODEV), add("c", nil))
	if !errors.Is(err, unix.EEXIST) || err.Error() != "add b: file exists" {
		t.Errorf("got %v", err)
	}
	if _, err := c.LinkByName("c"); !errors.Is(err, unix.ENODEV) || err.Error() != "get link c: no such device" {
		t.Errorf("the request after the error: %v", err)
	}
}

func TestNoDescriptorsLeft(t *testing.T) {
	ns := netns.NsHandle(testx.NewNetNS(t).FD)
	count := func() int {
		fds, err := os.ReadDir("/proc/self/fd")
		must(t, err)
		return len(fds)
	}
	cycle := func() {
		c, err := Dial(ns, unix.NETLINK_ROUTE)
		must(t, err)
		c.Close()
		c.Close()
		s, err := Subscribe(ns, unix.RTNLGRP_LINK)
		must(t, err)
		s.Close()
		if _, err := Dial(ns, 1<<20); err == nil {
			t.Fatal("dialled a protocol that does not exist")
		}
	}
	cycle()
	before := count()
	for range 100 {
		cycle()
	}
	if after := count(); after > before {
		t.Errorf("%d descriptors before, %d after", before, after)
	}
}

// FuzzParse: no attributes after a complete header crash the decoders of this package.
func FuzzParse(f *testing.F) {
	f.Add(slices.Concat(nl.NewRtAttr(unix.RTA_DST, []byte{10, 0, 0, 0}).Serialize(), nested(unix.RTA_METRICS, nl.NewRtAttr(unix.RTAX_MTU, []byte{1})).Serialize()))
	f.Add(nested(nl.CTA_TUPLE_ORIG, nested(nl.CTA_TUPLE_PROTO, nl.NewRtAttr(nl.CTA_PROTO_SRC_PORT, nil))).Serialize())
	f.Add([]byte{5, 0, 1, 0, 0})
	route := (&nl.RtMsg{RtMsg: unix.RtMsg{Family: unix.AF_INET, Table: unix.RT_TABLE_MAIN}}).Serialize()
	f.Fuzz(func(t *testing.T, b []byte) {
		if r, ok := ParseRoute(slices.Concat(route, b)); ok && !r.Dst.IsValid() {
			t.Errorf("%+v", r)
		}
		parseRule(slices.Concat(route, b))
		parseFlow(slices.Concat(conntrackMsg(unix.AF_INET).Serialize(), b))
		ParseNetconf(slices.Concat(make([]byte, netconfHeader), b))
		new(Link).parsePort(b)
		new(IPv4Conf).parse(b)
	})
}
