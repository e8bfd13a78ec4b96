package candidates

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"stellar.io/stellar/ipam"
)

var (
	lan, newLAN       = addrPort("192.168.1.12:9640"), addrPort("192.168.1.44:9640")
	public, newPublic = addrPort("192.0.2.1:9640"), addrPort("192.0.2.5:9640")
	nowhere           netip.AddrPort
)

// probed is a node with a running Prober and one server.
type probed struct {
	*Prober
	t *testing.T

	mu       sync.Mutex       // guards what follows
	answers  []netip.AddrPort // of the next dial-backs; the last one repeats. None: the server is down
	resolved []netip.AddrPort
	probes   int
	last     Status
	hidden   bool // at any time
}

func runProber(t *testing.T, cfg ProberConfig, role Role, answers ...netip.AddrPort) *probed {
	n := &probed{t: t, answers: answers, last: cfg.Status}
	cfg.Logger = slog.New(slog.DiscardHandler)
	cfg.Servers = func() []ipam.NodeID { return []ipam.NodeID{"server"} }
	cfg.Role = func() Role { return role }
	if cfg.MayPublish == nil {
		cfg.MayPublish = func(netip.Addr) bool { return true }
	}
	cfg.FindMe = func(context.Context, ipam.NodeID, netip.AddrPort) (netip.AddrPort, error) {
		time.Sleep(ProbeTimeout)
		n.mu.Lock()
		defer n.mu.Unlock()
		n.probes++
		if len(n.answers) == 0 {
			return nowhere, errors.New("down")
		}
		at := n.answers[0]
		n.answers = n.answers[min(1, len(n.answers)-1):]
		return at, nil
	}
	cfg.Resolve = func(context.Context, string) ([]netip.AddrPort, error) {
		n.mu.Lock()
		defer n.mu.Unlock()
		return append([]netip.AddrPort(nil), n.resolved...), nil
	}
	cfg.Changed = func(_, now Status) { n.with(func() { n.last, n.hidden = now, n.hidden || now.Hidden }) }
	n.Prober = NewProber(cfg)
	var running sync.WaitGroup
	running.Go(func() { n.Run(t.Context()) })
	t.Cleanup(running.Wait)
	return n
}

func (n *probed) with(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
}

func (n *probed) want(after time.Duration, want Status) {
	n.t.Helper()
	time.Sleep(after)
	synctest.Wait()
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.last != want {
		n.t.Fatalf("status %+v, want %+v", n.last, want)
	}
}

func simulate(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
}

func TestProberAfterMove(t *testing.T) {
	t.Parallel()
	home := ProberConfig{Own: newLAN, Status: Status{Own: lan, Hidden: true}}
	simulate(t, "a new lease keeps a node hidden", func(t *testing.T) {
		n := runProber(t, home, Follower, nowhere)
		n.want(2*time.Second, Status{Own: newLAN, Hidden: true})
	})
	simulate(t, "also while no server answers", func(t *testing.T) {
		runProber(t, home, Follower).want(time.Hour, home.Status)
	})
	simulate(t, "to a public address", func(t *testing.T) {
		runProber(t, ProberConfig{Own: public, Status: home.Status}, Follower, public).want(2*time.Second, Status{Own: public})
	})
	for name, role := range map[string]Role{"follower": Follower, "member": Member, "leader": Leader} {
		simulate(t, "a public "+name+" moves behind a NAT", func(t *testing.T) {
			runProber(t, ProberConfig{Own: lan, Status: Status{Own: public}}, role, nowhere).want(5*time.Second, Status{Own: lan, Hidden: role != Leader})
		})
	}
	simulate(t, "a forwarded port gets a new public address", func(t *testing.T) {
		n := runProber(t, ProberConfig{Own: lan, Status: Status{Own: lan, At: public}}, Follower, newPublic)
		n.Observed("server", newPublic.Addr())
		n.want(2*time.Second, Status{Own: lan, At: newPublic})
	})
}

func TestProberPeriodic(t *testing.T) {
	t.Parallel()
	reachable := ProberConfig{Own: public, Status: Status{Own: public}}
	simulate(t, "lost probes change nothing", func(t *testing.T) {
		n := runProber(t, reachable, Follower, nowhere, nowhere, public, nowhere, nowhere, public)
		n.want(time.Hour, reachable.Status)
		n.with(func() {
			if n.hidden || n.probes < 6 {
				t.Errorf("hidden meanwhile: %t, after %d probes", n.hidden, n.probes)
			}
		})
	})
	simulate(t, "a member of Raft is never hidden in place", func(t *testing.T) {
		n := runProber(t, reachable, Member, nowhere)
		n.Observed("server", newPublic.Addr())
		n.want(time.Hour, reachable.Status)
	})
	simulate(t, "a port is closed, then opened", func(t *testing.T) {
		n := runProber(t, ProberConfig{Own: lan, Advertise: public.String(), Status: Status{Own: lan}}, Follower, nowhere)
		n.want(2*time.Minute, Status{Own: lan, Hidden: true})
		n.want(24*time.Hour, Status{Own: lan, Hidden: true})
		n.with(func() {
			n.answers = []netip.AddrPort{public}
			if n.probes > 110 {
				t.Errorf("%d probes a day", n.probes)
			}
		})
		n.want(probeMax+time.Minute, Status{Own: lan})
	})
}

func TestProberDialled(t *testing.T) {
	t.Parallel()
	cloud := ProberConfig{Own: lan, Status: Status{Own: lan}}
	simulate(t, "only a public address is published", func(t *testing.T) {
		n := runProber(t, cloud, Leader)
		for _, at := range []string{"127.0.0.1:9640", "172.16.0.1:9640", "100.64.0.1:9640", "169.254.0.1:9640"} {
			n.Dialled(addrPort(at))
			n.want(time.Minute, cloud.Status)
		}
		n.Dialled(public)
		n.want(0, Status{Own: lan, At: public})
		n.Dialled(newPublic) // a second address does not displace one that is in use
		n.want(dialledHold/2, Status{Own: lan, At: public})
		n.want(dialledHold, Status{Own: lan, At: newPublic})
	})
	for name, cfg := range map[string]ProberConfig{
		"the node has a public address": {Own: newPublic, Status: Status{Own: newPublic}},
		"one is configured":             {Own: lan, Advertise: lan.String(), Status: cloud.Status},
		"the cluster does not allow it": {Own: lan, Status: cloud.Status, MayPublish: func(netip.Addr) bool { return false }},
	} {
		simulate(t, name, func(t *testing.T) {
			n := runProber(t, cfg, Leader)
			n.Dialled(public)
			n.want(time.Minute, cfg.Status)
		})
	}
}

func TestProberName(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const name = "vps.example:9640"
		first := Status{Own: lan, At: public, Name: name}
		n := runProber(t, ProberConfig{Own: lan, Advertise: name, Status: first}, Leader)
		n.with(func() { n.resolved = []netip.AddrPort{addrPort("127.0.1.1:9640")} })
		n.want(2*resolveInterval, first)
		n.with(func() { n.resolved = []netip.AddrPort{newPublic} })
		n.want(resolveInterval, Status{Own: lan, At: newPublic, Name: name})
		if got := first.Published(lan, ""); got != lan {
			t.Errorf("without the name in the configuration: %s", got)
		}
	})
}
