package netsetup

import (
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vishvananda/netns"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"stellar.io/stellar/internal/linux/nsx"
	"stellar.io/stellar/internal/testx/wait"
)

const manyWorkers = 8

// warnings collects what a Network warns of.
type warnings struct {
	slog.Handler
	mu  sync.Mutex
	all []string
}

func (w *warnings) Handle(_ context.Context, r slog.Record) error {
	if r.Level < slog.LevelWarn {
		return nil
	}
	text := r.Message
	r.Attrs(func(a slog.Attr) bool {
		text += " " + a.String()
		return true
	})
	w.mu.Lock()
	defer w.mu.Unlock()
	w.all = append(w.all, text)
	return nil
}

// besidesOverruns are the warnings but for those that a reader has been too slow, which
// on a busy machine it may be: all is compared then.
func (w *warnings) besidesOverruns() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(w.all), func(s string) bool { return strings.Contains(s, "notifications lost") })
}

func (w *warnings) Enabled(context.Context, slog.Level) bool { return true }

// crowd is a node in routed mode with many endpoints.
type crowd struct {
	*bed
	files  []*os.File
	specs  []Spec
	warned *warnings
	losses atomic.Int64
}

func newCrowd(t testing.TB, endpoints int, change ...func(*Config)) *crowd {
	t.Helper()
	c := &crowd{warned: &warnings{Handler: slog.DiscardHandler}}
	c.bed = newBed(t, append(change, routedMode, func(cfg *Config) {
		cfg.Network, cfg.Subnet = netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("10.0.0.0/20")
		cfg.Logger = slog.New(c.warned)
		cfg.OnLost = func(Endpoint) { c.losses.Add(1) }
	})...).ensure()
	c.run()
	c.files, c.specs = manySpecs(t, c.bed, endpoints)
	attachMany(t, c.bed, c.specs)
	return c
}

// TestManyEndpoints: all endpoints of a node are reachable, and watched without loss.
func TestManyEndpoints(t *testing.T) { testManyEndpoints(t, 100, 2) }

// testManyEndpoints pings all endpoints from the host, from outside, and from some of them.
func testManyEndpoints(t *testing.T, endpoints, peersSampled int) {
	c := newCrowd(t, endpoints)
	b, files, specs := c.bed, c.files, c.specs
	b.lan.Outside.Run(t, "ip", "route", "add", "10.0.0.0/20", "via", "192.0.2.1")
	pinged := map[string]int{"the host": b.host.FD, "outside": b.lan.Outside.FD}
	for i := range peersSampled {
		k := i * (endpoints - 1) / (peersSampled - 1)
		pinged[specs[k].Addr.String()] = int(files[k].Fd())
	}
	for who, ns := range pinged {
		if missing := pingAll(t, ns, specs); len(missing) > 0 {
			t.Errorf("from %s: no answer from %d, the first is %s", who, len(missing), missing[0])
		}
	}

	b.ensure()
	if eps, err := b.n.List(t.Context()); err != nil || len(eps) != endpoints {
		t.Errorf("List = %d, %v", len(eps), err)
	}
	b.quiet()

	// The address that all routes name goes, and the kernel takes them along.
	b.host.Run(t, "ip", "address", "del", "169.254.1.1/32", "dev", "lo")
	wait.Until(t, "all routes", func() error {
		if missing := pingAll(t, b.host.FD, specs); len(missing) > 0 {
			return fmt.Errorf("no answer from %d", len(missing))
		}
		return nil
	})

	// Half of them end at the same time.
	ended := endpoints / 2
	for i := range ended {
		specs[i].NS.Close()
		files[i].Close()
	}
	wait.Until(t, "the loss of half", func() error {
		if n := int(c.losses.Load()); n != ended {
			return fmt.Errorf("%d of %d reported", n, ended)
		}
		return nil
	})
	if missing := pingAll(t, b.host.FD, specs[ended:]); len(missing) > 0 {
		t.Errorf("after that, no answer from %d", len(missing))
	}
	if warned := c.warned.besidesOverruns(); len(warned) > 0 {
		t.Errorf("warned of: %q", warned)
	}
}

// manySpecs makes the namespaces, without processes.
func manySpecs(t testing.TB, b *bed, n int) ([]*os.File, []Spec) {
	t.Helper()
	files, specs := make([]*os.File, n), make([]Spec, n)
	addr := b.cfg.Subnet.Addr().Next() // which is the bridge's, if there is one
	for i := range specs {
		var err error
		if files[i], err = nsx.New(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { files[i].Close() })
		ns, err := b.n.OpenPath(fmt.Sprintf("/proc/self/fd/%d", files[i].Fd()))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { ns.Close() })
		addr = addr.Next()
		specs[i] = Spec{Owner: owner(fmt.Sprint("c", i)), Addr: addr, DefaultRoute: true, NS: ns}
	}
	return files, specs
}

// attachMany attaches all, several at a time.
func attachMany(t testing.TB, b *bed, specs []Spec) {
	t.Helper()
	var g errgroup.Group
	g.SetLimit(manyWorkers)
	for _, s := range specs {
		g.Go(func() error {
			_, _, err := b.n.Attach(t.Context(), s)
			return err
		})
	}
	if err := g.Wait(); err != nil {
		t.Fatal(err)
	}
}

// pingAll sends an echo request from a namespace to each, up to three times, and
// returns who has not answered.
func pingAll(t *testing.T, nsfd int, specs []Spec) (missing []netip.Addr) {
	t.Helper()
	fd := -1
	if err := nsx.Do(netns.NsHandle(nsfd), func() (err error) {
		fd, err = unix.Socket(unix.AF_INET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_ICMP)
		return err
	}); err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fd)
	timeout := unix.NsecToTimeval((300 * time.Millisecond).Nanoseconds())
	if err := unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &timeout); err != nil {
		t.Fatal(err)
	}
	open := make(map[netip.Addr]bool, len(specs))
	for _, s := range specs {
		open[s.Addr] = true
	}
	request := []byte{8, 0, 0, 0, 0x57, 0x11, 0, 1}
	binary.BigEndian.PutUint16(request[2:], ^uint16(0x0800+0x5711+1))
	b := make([]byte, 1500)
	for range 3 {
		sent := 0
		for _, s := range specs {
			if !open[s.Addr] {
				continue
			}
			err := unix.Sendto(fd, request, 0, &unix.SockaddrInet4{Addr: s.Addr.As4()})
			if err == unix.EHOSTUNREACH {
				continue
			}
			if err != nil {
				t.Fatalf("to %s: %v", s.Addr, err)
			}
			if sent++; sent%50 == 0 || len(open) < 50 { // the socket's buffer holds some hundred
				receiveEchoes(fd, b, open, unix.MSG_DONTWAIT)
			}
		}
		receiveEchoes(fd, b, open, 0)
	}
	for a := range open {
		missing = append(missing, a)
	}
	return missing
}

// receiveEchoes takes who has answered out of open, until nothing comes.
func receiveEchoes(fd int, b []byte, open map[netip.Addr]bool, flags int) {
	for len(open) > 0 {
		n, _, err := unix.Recvfrom(fd, b, flags)
		if err == unix.EINTR {
			continue
		}
		if err != nil {
			return
		}
		if n >= 28 && b[20] == 0 { // an echo reply behind a header without options
			delete(open, netip.AddrFrom4([4]byte(b[12:16])))
		}
	}
}
