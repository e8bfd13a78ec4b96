package reach

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"stellar.io/stellar/ipam"
)

// world is sites that all have the prefix 192.168.1.0/24, and a server that connects them.
type world struct {
	t *testing.T

	mu       sync.Mutex // guards what follows, and the hosts
	hosts    map[string]*host
	changes  map[string]int // of each host's LAN id
	noServer bool
	blackout bool // no frame passes
	calls    int
}

// host implements linkProber.
type host struct {
	w        *world
	name     string
	site     int
	addr     netip.Addr
	off      bool
	filtered bool // the switch drops its packets of containers
	keyless  bool
	stop     func() // ends its agent; nil: it has none
	answered chan answered
	// What it has published.
	published bool
	lan       string
	link      netip.Addr
}

// inWorld starts the named hosts at site 1, in this order, and runs test.
func inWorld(t *testing.T, names string, test func(*world)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, hosts: map[string]*host{}, changes: map[string]int{}}
		defer func() {
			for name := range w.hosts {
				w.stopAgent(name)
			}
		}()
		for name := range strings.SplitSeq(names, "") {
			w.add(name, 1)
			w.startAgent(name)
			time.Sleep(time.Second)
		}
		w.expect(time.Minute, names)
		clear(w.changes)
		test(w)
	})
}

func (w *world) do(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
}

func (w *world) add(name string, site int) {
	addr := netip.AddrFrom4([4]byte{192, 168, 1, name[0]})
	w.do(func() {
		w.hosts[name] = &host{w: w, name: name, site: site, addr: addr, link: addr, answered: make(chan answered, maxMembers)}
	})
}

func (w *world) move(names string, site int) {
	w.do(func() {
		for name := range strings.SplitSeq(names, "") {
			w.hosts[name].site = site
		}
	})
}

// readdress restarts the agent, as a new address does.
func (w *world) readdress(name string, site int, last byte) {
	w.stopAgent(name)
	w.do(func() { w.hosts[name].site, w.hosts[name].addr = site, netip.AddrFrom4([4]byte{192, 168, 1, last}) })
	w.startAgent(name)
}

func (w *world) stopAgent(name string) {
	var stop func()
	w.do(func() { stop, w.hosts[name].stop = w.hosts[name].stop, nil })
	if stop != nil {
		stop()
	}
}

func (w *world) powerOff(name string) {
	w.stopAgent(name)
	w.do(func() { w.hosts[name].off = true })
}

func (w *world) startAgent(name string) {
	ctx, cancel := context.WithCancel(w.t.Context())
	var running sync.WaitGroup
	h := w.hosts[name]
	w.do(func() { h.off, h.stop = false, func() { cancel(); running.Wait() } })
	if !h.keyless {
		running.Go(func() { h.run(ctx) })
	}
}

func (h *host) run(ctx context.Context) {
	k := newLANKeeper(nodeID(h.name), h.addr, h, slog.New(slog.DiscardHandler))
	for {
		v := h.view()
		lan := k.step(ctx, v)
		interval := max(time.Until(k.next()), minInterval)
		if !v.published || lan != v.lan || v.link != k.link {
			k.resetTimers()
			interval = applyDelay
			h.w.do(func() {
				h.published, h.lan, h.link = true, lan, k.link
				if lan != v.lan {
					h.w.changes[h.name]++
				}
			})
		}
		select {
		case <-ctx.Done():
			return
		case a := <-h.answered:
			k.notePeerProof(a)
		case <-time.After(interval):
		}
	}
}

func (h *host) view() (v lanView) {
	h.w.do(func() {
		v = lanView{lan: h.lan, published: h.published, link: h.link, first: h.name == "a"}
		for _, o := range h.w.hosts {
			if o != h {
				v.others = append(v.others, neighbour{ipam.Node{ID: nodeID(o.name), Name: o.name}, o.lan, o.link, o.published})
			}
		}
	})
	slices.SortFunc(v.others, func(a, b neighbour) int { return cmp.Or(cmp.Compare(a.lan, b.lan), cmp.Compare(a.ID, b.ID)) })
	return v
}

// at returns the host that has a on the link of h. The caller holds the lock.
func (h *host) at(a netip.Addr) *host {
	for _, o := range h.w.hosts {
		if o != h && o.site == h.site && o.addr == a && !o.off && !h.w.blackout {
			return o
		}
	}
	return nil
}

func (h *host) pathAnswers(_ context.Context, n neighbour) (answers, isDirect bool) {
	h.w.do(func() {
		o := h.w.hosts[n.Name]
		answers = h.at(n.link) == o && !h.filtered && !o.filtered
	})
	if !answers {
		time.Sleep(pathProbeTimeout)
	}
	return answers, true
}

func (h *host) onLink(netip.Addr) bool { return true }

func (h *host) resolve(_ context.Context, a netip.Addr, want net.HardwareAddr) (mac net.HardwareAddr) {
	h.w.do(func() {
		if o := h.at(a); o != nil && (want == nil || string(want) == o.name) {
			mac = net.HardwareAddr(o.name)
		}
	})
	if mac == nil {
		time.Sleep(arpRequests * arpInterval)
	}
	return mac
}

func (h *host) dial(_ context.Context, n neighbour) (ok bool) {
	h.w.do(func() { o := h.at(n.link); ok = o != nil && o.name == n.Name && o.stop != nil })
	return ok
}

func (h *host) agentAnswers(_ context.Context, n neighbour) (ok bool) {
	h.w.do(func() {
		o := h.w.hosts[n.Name]
		h.w.calls++
		ok = o.stop != nil && (!h.w.noServer || h.at(o.addr) == o)
	})
	if !ok {
		time.Sleep(callTimeout)
	}
	return ok
}

func (h *host) prove(ctx context.Context, n neighbour, _ net.HardwareAddr) (passes bool, err error) {
	if !h.agentAnswers(ctx, n) {
		return false, errors.New("no answer")
	}
	h.w.do(func() {
		o := h.w.hosts[n.Name]
		passes = h.at(n.link) == o && o.at(h.link) == h && !h.filtered && !o.filtered
		select {
		case o.answered <- answered{nodeID(h.name), passes}:
		default:
		}
	})
	if !passes {
		time.Sleep(arpRequests * arpInterval)
	}
	return passes, nil
}

// expect compares the LANs, written as "ab c", after some time.
func (w *world) expect(after time.Duration, want string) {
	w.t.Helper()
	time.Sleep(after)
	lans := map[string]string{}
	w.do(func() {
		for _, name := range slices.Sorted(maps.Keys(w.hosts)) {
			if h := w.hosts[name]; !h.keyless {
				lans[h.lan] += name
				if h.lan != "" && !ipam.NodeID(h.lan).Valid() {
					w.t.Errorf("malformed LAN id %q", h.lan)
				}
			}
		}
	})
	if got := strings.Join(slices.Sorted(maps.Values(lans)), " "); got != want {
		w.t.Fatalf("the LANs after %s are %q, want %q", after, got, want)
	}
}

func (w *world) unchanged(names string) {
	w.t.Helper()
	w.do(func() {
		for name := range strings.SplitSeq(names, "") {
			if n := w.changes[name]; n > 0 {
				w.t.Errorf("%s has changed its LAN %d times", name, n)
			}
		}
	})
}

const recovery = 12 * time.Second // simulated

func TestLANMoverKeepsAddress(t *testing.T) {
	for mover, want := range map[string]string{"a": "a bc", "b": "ac b", "c": "ab c"} {
		t.Run(mover, func(t *testing.T) {
			inWorld(t, "abc", func(w *world) {
				w.move(mover, 2)
				w.expect(recovery, want)
				w.expect(time.Hour, want)
				w.move(mover, 1)
				w.expect(joinInterval+time.Second, "abc")
				w.unchanged(strings.Replace("abc", mover, "", 1))
			})
		})
	}
}

func TestLANPairSplits(t *testing.T) {
	for _, mover := range []string{"a", "b"} {
		t.Run(mover, func(t *testing.T) {
			inWorld(t, "ab", func(w *world) {
				w.move(mover, 2)
				w.expect(recovery, "a b")
			})
		})
	}
}

func TestLANFounderMoves(t *testing.T) {
	inWorld(t, "a", func(w *world) {
		for name, site := range map[string]int{"b": 2, "e": 3} {
			w.add(name, site)
			w.startAgent(name)
		}
		time.Sleep(time.Minute)
		for _, name := range []string{"c", "d"} {
			w.add(name, 2)
			w.startAgent(name)
			time.Sleep(time.Second)
		}
		w.expect(time.Minute, "a bcd e")
		clear(w.changes)
		w.readdress("b", 3, 'c') // where c is expected, another machine answers
		w.expect(recovery, "a be cd")
		w.unchanged("acde")
	})
}

// A resident does not take the LAN of a newcomer that has yet to leave it, whenever it searches.
func TestLANResidentKeepsItsLAN(t *testing.T) {
	for delay := time.Duration(0); delay < joinInterval; delay += time.Second {
		t.Run(delay.String(), func(t *testing.T) {
			inWorld(t, "ab", func(w *world) {
				w.add("c", 2)
				w.startAgent("c")
				w.expect(time.Minute+delay, "ab c")
				clear(w.changes)
				w.move("b", 2)
				for range 10 * recovery / time.Second {
					time.Sleep(100 * time.Millisecond)
					w.do(func() {
						if w.hosts["a"].lan == w.hosts["c"].lan {
							t.Error("a and c, at different sites, share a LAN")
						}
					})
				}
				w.expect(joinInterval, "a bc")
			})
		})
	}
}

func TestLANNewAddress(t *testing.T) {
	inWorld(t, "ab", func(w *world) {
		w.readdress("a", 1, 44)
		w.expect(time.Hour, "ab")
		w.unchanged("ab")
	})
}

func TestLANGroupMoves(t *testing.T) {
	inWorld(t, "abcde", func(w *world) {
		w.move("ab", 2)
		w.expect(recovery, "ab cde")
		w.expect(time.Hour, "ab cde")
		w.unchanged("cde")
	})
}

func TestLANOutagesChangeNothing(t *testing.T) {
	inWorld(t, "abc", func(w *world) {
		for range 20 {
			w.do(func() { w.blackout = true })
			time.Sleep(time.Second)
			w.do(func() { w.blackout = false })
			time.Sleep(10300 * time.Millisecond)
		}
		w.powerOff("b")
		w.stopAgent("c")
		time.Sleep(time.Hour)
		w.do(func() { w.calls = 0 })
		time.Sleep(time.Hour)
		w.do(func() {
			if w.calls > 14 {
				t.Errorf("%d calls in an hour", w.calls)
			}
		})
		w.startAgent("b")
		w.startAgent("c")
		w.expect(time.Minute, "abc")
		w.unchanged("abc")
	})
}

func TestLANMovesWhileOthersAreOff(t *testing.T) {
	inWorld(t, "abc", func(w *world) {
		w.powerOff("a")
		w.powerOff("b")
		w.move("c", 2)
		w.expect(time.Hour, "abc")
		w.startAgent("a")
		w.startAgent("b")
		w.expect(recovery, "ab c")
	})
}

func TestLANMoverReconnectsLate(t *testing.T) {
	inWorld(t, "abc", func(w *world) {
		w.do(func() { w.noServer = true })
		w.move("b", 2)
		w.expect(20*time.Second, "abc")
		w.do(func() { w.noServer = false })
		w.expect(recovery/2, "ac b")
	})
}

func TestLANSwitchBeginsToDrop(t *testing.T) {
	for _, tt := range []struct{ hosts, filtered, want, others string }{
		{"ab", "a", "a b", ""},
		{"abc", "a", "a bc", "bc"},
		{"abc", "abc", "a b c", ""},
		{"abcdefghij", "e", "abcdfghij e", "abcdfghij"},
	} {
		t.Run(tt.filtered+" of "+tt.hosts, func(t *testing.T) {
			inWorld(t, tt.hosts, func(w *world) {
				w.filter(tt.filtered, true)
				w.expect(2*recovery, tt.want)
				w.expect(time.Hour, tt.want)
				w.filter(tt.filtered, false)
				w.expect(2*(proofInterval+joinInterval), tt.hosts)
				w.unchanged(tt.others)
			})
		})
	}
}

func (w *world) filter(names string, on bool) {
	w.do(func() {
		for name := range strings.SplitSeq(names, "") {
			w.hosts[name].filtered = on
		}
	})
}

func TestLANNotJoinedByNodeWithoutTunnel(t *testing.T) {
	inWorld(t, "a", func(w *world) {
		w.add("b", 2)
		w.hosts["b"].keyless = true
		w.startAgent("b")
		w.add("c", 2)
		w.startAgent("c")
		w.expect(time.Second, "a c")
	})
}
