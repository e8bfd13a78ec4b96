//go:build kernels

package tunnel

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"stellar.io/stellar/internal/testx"
	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
)

// throwawayClock is on the kernel's command line in the machines of packaging/kernels.sh.
const throwawayClock = "stellar.throwaway_clock=1"

// stepClock steps this machine's clock until the test ends. It fails the test anywhere but in a
// virtual machine that was started for it.
func stepClock(t *testing.T, by time.Duration) {
	t.Helper()
	if cmdline, _ := os.ReadFile("/proc/cmdline"); !slices.Contains(strings.Fields(string(cmdline)), throwawayClock) {
		t.Fatal("sets the clock: runs only in a virtual machine of packaging/kernels.sh")
	}
	step := func(by time.Duration) {
		to := unix.NsecToTimespec(time.Now().Add(by).UnixNano())
		if err := unix.ClockSettime(unix.CLOCK_REALTIME, &to); err != nil {
			t.Fatal(err)
		}
	}
	step(by)
	t.Cleanup(func() { step(-by) })
}

// natPair connects a, which behaves as behind a NAT, to b.
func natPair(t *testing.T) (a, b *end) {
	t.Helper()
	need.Programs(t, "ping")
	lan := testx.NewLAN(t, 2)
	a, b = openEnd(t, lan.Hosts[0], "172.16.0.1"), openEnd(t, lan.Hosts[1], "172.16.4.1")
	for _, e := range []*end{a, b} {
		e.host.Run(t, "ip", "route", "add", "172.16.0.0/12", "dev", e.name)
	}
	b.set(Peer{Node: "a", Key: a.Public(), Subnets: subnet("172.16.0.0/22"), Used: true, Redials: true})
	a.set(Peer{Node: "b", Key: b.Public(), At: at("192.0.2.2"), Subnets: subnet("172.16.4.0/22"), Used: true, Behind: true})
	a.awaitReply(t)
	return a, b
}

func (e *end) awaitReply(t *testing.T) {
	t.Helper()
	wait.Until(t, "a reply through the tunnel", func() error {
		if _, err := e.host.Output("ping", "-c1", "-W1", "172.16.4.1"); err != nil {
			return fmt.Errorf("%w: %+v", err, e.Contacts())
		}
		return nil
	})
}

// restart is a restart of the agent.
func (e *end) restart(t *testing.T) {
	t.Helper()
	e.stop()
	e.start(t, e.cfg)
}

// peer returns the only peer as the device has it.
func (e *end) peer(t *testing.T) wgtypes.Peer {
	t.Helper()
	dev, err := e.wg.Device(e.name)
	if err != nil || len(dev.Peers) != 1 {
		t.Fatalf("%+v, %v", dev, err)
	}
	return dev.Peers[0]
}

// age returns that of the only peer's handshake: by the monotonic clock, and as `client ls` has it.
func (e *end) age(t *testing.T) (monotonic, wall time.Duration) {
	t.Helper()
	c, err := e.Look()
	if err != nil || len(c) != 1 {
		t.Fatalf("%+v, %v", c, err)
	}
	return time.Since(c[0].Handshake), time.Since(c[0].Handshake.Round(0))
}

func TestKernelClockSteps(t *testing.T) {
	for _, by := range []time.Duration{time.Hour, -time.Hour} {
		t.Run(by.String(), func(t *testing.T) {
			a, b := natPair(t)
			waitFor(t, "both ends see the handshake", func() bool {
				c := slices.Concat(a.Contacts(), b.Contacts())
				return len(c) == 2 && c[0].Alive(time.Now()) && c[1].Alive(time.Now())
			})
			before := a.peer(t).LastHandshakeTime
			keepsSession := func(when string) {
				t.Helper()
				for range 3 {
					a.awaitReply(t)
					a.Changed()
					b.Changed()
					time.Sleep(firstTimeout)
				}
				if now := a.peer(t).LastHandshakeTime; !now.Equal(before) {
					t.Fatalf("%s: the session was dropped: handshake at %s, then %s", when, before, now)
				}
				for _, e := range []*end{a, b} {
					if monotonic, wall := e.age(t); min(monotonic, wall) < 0 || max(monotonic, wall) >= fresh {
						t.Fatalf("%s: the handshake is %s old, by the wall clock %s", when, monotonic, wall)
					}
				}
			}
			stepClock(t, by)
			keepsSession("after the step")
			a.restart(t)
			b.restart(t)
			keepsSession("after a restart")

			// After a step back, b rejects a's handshakes until it adds a again.
			a.Rehandshake("b")
			waitFor(t, "a new session", func() bool {
				c, _ := a.wg.Device(a.name)
				return c != nil && len(c.Peers) == 1 && c.Peers[0].LastHandshakeTime.Unix() > 0 && !c.Peers[0].LastHandshakeTime.Equal(before)
			})
			a.awaitReply(t)

			b.host.Run(t, "ip", "link", "set", "eth0", "down")
			stepClock(t, by)
			a.restart(t)
			if age, _ := a.age(t); age < fresh {
				t.Errorf("the handshake of a dead peer is taken to be %s old", age)
			}
			waitFor(t, "the dead peer is dialled", func() bool {
				a.Rehandshake("b")
				c := a.Contacts()
				return len(c) == 1 && c[0].Tries >= 2 && !c[0].Alive(time.Now())
			})
		})
	}
}

// TestKernelRehandshakeOnBadLine: each needless handshake completes at 150 ms and 3 % loss, each
// way. The test logs how long the node had no session.
func TestKernelRehandshakeOnBadLine(t *testing.T) {
	a, b := natPair(t)
	for _, e := range []*end{a, b} {
		e.host.Run(t, "tc", "qdisc", "add", "dev", "eth0", "root", "netem", "delay", "150ms", "loss", "3%")
	}
	var gaps []time.Duration
	for range 8 {
		before, dropped := a.peer(t).LastHandshakeTime, time.Now()
		waitFor(t, "a new session", func() bool {
			dev, err := a.wg.Device(a.name)
			if err != nil || len(dev.Peers) != 1 {
				return false
			}
			stamp := dev.Peers[0].LastHandshakeTime
			if stamp.Equal(before) {
				dropped = time.Now()
				a.Rehandshake("b")
			}
			return stamp.Unix() > 0 && !stamp.Equal(before)
		})
		gaps = append(gaps, a.peer(t).LastHandshakeTime.Sub(dropped).Round(10*time.Millisecond))
		a.awaitReply(t)
	}
	t.Log(gaps)
}
