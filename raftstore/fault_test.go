package raftstore

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx/wait"
	"stellar.io/stellar/ipam"
)

// TestLeaderKill: a lease is committed again after the leader has died, from any node
// that is left.
func TestLeaderKill(t *testing.T) {
	simulate(t, func(t *testing.T) { killLeaders(newBed(t, nil), 10) })
}

// killLeaders kills one leader after another, and commits a lease after each kill.
func killLeaders(b *bed, kills int) {
	t := b.t
	b.form(3, 3)
	for i := range kills {
		old := b.anyLeader()
		var n *member1
		for _, m := range b.nodes {
			if m != old {
				n = m
			}
		}
		sub := b.subnet(n.Store, n.id)
		b.f.kill(old.host, b.hosts())
		b.retry(func() error {
			_, err := n.Propose(within(t, 500*time.Millisecond), ipam.Envelope{Commands: []ipam.Command{bind(sub, 2+i, strconv.Itoa(i))}})
			return err
		})
		old.stop()
		old.restart()
		b.waitLeader(old)
	}
	b.same()
}

// TestHungLeader: a leader whose disk hangs says nothing any more, so another leads; when
// the disk answers it follows.
func TestHungLeader(t *testing.T) { simulate(t, testHungLeader) }

func testHungLeader(t *testing.T) {
	b := newBed(t, nil)
	b.form(3, 3)
	old := b.anyLeader()
	answered := old.files.bolt.busy.start(time.Now().Add(-hangAfter)) // as of a write that was begun then
	waitIn(t, 20*time.Second, func() bool {
		for _, n := range b.nodes {
			if n != old && n.Stats().State == "leader" {
				return true
			}
		}
		return false
	})
	next := b.anyLeader()
	mustPropose(t, next.Store, ipam.Envelope{Commands: []ipam.Command{bind(b.subnet(next.Store, next.id), 2, "x")}})
	answered()
	b.waitLeader(old)
	b.same()
}

// TestHandOver: a leader that stops orderly has given its leadership away.
func TestHandOver(t *testing.T) { simulate(t, testHandOver) }

// stopLeader forms a cluster and stops its leader. It returns that node and the time to the
// next commit.
func stopLeader(b *bed) (*member1, time.Duration) {
	b.form(3, 3)
	old := b.anyLeader()
	begin := time.Now()
	old.stop()
	mustProposeAny(b.t, b, 1)
	return old, time.Since(begin)
}

func testHandOver(t *testing.T) {
	b := newBed(t, nil)
	old, took := stopLeader(b)
	if took >= DefaultConfig().HeartbeatTimeout/2 {
		t.Errorf("the next leader was elected after %s, not handed the leadership", took)
	}
	old.restart()
	b.waitLeader(old)
	to := b.follower()
	if err := b.anyLeader().TransferLeader(within(t, 5*time.Second), to.id); err != nil {
		t.Fatal(err)
	}
	waitIn(t, time.Second, func() bool { return b.leader() == to })
	other := b.follower()
	b.retry(func() error { return other.TransferLeader(within(t, 5*time.Second), other.id) })
	waitIn(t, time.Second, func() bool { return b.leader() == other })
}

// TestPartitions: a follower and a leader cut off both ways and one way, and healed.
func TestPartitions(t *testing.T) { simulate(t, testPartitions) }

func testPartitions(t *testing.T) {
	b := newBed(t, nil)
	b.form(3, 3)

	// A follower that was away changes nothing when it is back.
	f := b.follower()
	before := b.anyLeader().Stats()
	b.f.isolate(f.host, b.hosts(), true)
	time.Sleep(2500 * time.Millisecond)
	mustProposeAny(t, b, 20)
	b.f.isolate(f.host, b.hosts(), false)
	b.waitLeader(f)
	if st := b.anyLeader().Stats(); st.Term != before.Term || st.Leader != before.Leader {
		t.Errorf("term %d, was %d; leader %s, was %s", st.Term, before.Term, st.Leader.Short(), before.Leader.Short())
	}

	// A leader that is alone steps down; what it took meanwhile is not acknowledged.
	l := b.anyLeader()
	sub := b.subnet(l.Store, l.id)
	b.f.isolate(l.host, b.hosts(), true)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
	_, err := l.Propose(ctx, ipam.Envelope{Commands: []ipam.Command{bind(sub, 2, "alone")}})
	cancel()
	if !errors.Is(err, ErrUnknownOutcome) && !errors.Is(err, ErrNoLeader) {
		t.Errorf("a leader without a quorum answered %v", err)
	}
	if err := l.LinearizableRead(within(t, 2*time.Second)); err == nil {
		t.Error("a linearizable read without a quorum")
	}
	waitIn(t, 5*time.Second, func() bool { n := b.leader(); return n != nil && n != l })
	mustProposeAny(t, b, 5)
	b.f.isolate(l.host, b.hosts(), false)
	b.waitLeader(l)
	b.same()

	// One way: the leader speaks and does not hear; then it hears and cannot speak.
	for _, out := range []bool{false, true} {
		l := b.anyLeader()
		for _, o := range b.hosts() {
			if o == l.host {
				continue
			}
			if out {
				b.f.hold(l.host, o, true)
			} else {
				b.f.hold(o, l.host, true)
			}
		}
		waitIn(t, 10*time.Second, func() bool { n := b.leader(); return n != nil && n != l })
		mustProposeAny(t, b, 5)
		b.f.isolate(l.host, b.hosts(), false)
		b.waitLeader(l)
		b.same()
	}
}

// TestAskedLeaderReplaced: a proposal to a leader that was cut off ends once another
// leads, not when its caller's patience does, and the other takes it.
func TestAskedLeaderReplaced(t *testing.T) { simulate(t, testAskedLeaderReplaced) }

func testAskedLeaderReplaced(t *testing.T) {
	b := newBed(t, nil)
	b.form(3, 3)
	l, f := b.anyLeader(), b.follower()
	sub := b.subnet(f.Store, f.id)
	env := ipam.Envelope{Request: ipam.RequestID{Node: f.id, Seq: 1}, Commands: []ipam.Command{bind(sub, 2, "waits")}}
	b.f.isolate(l.host, b.hosts(), true)
	if _, err := f.Propose(within(t, wait.Timeout), env); !errors.Is(err, ErrUnknownOutcome) || !errors.Is(err, errReplaced) {
		t.Errorf("got %v, want %v and %v", err, ErrUnknownOutcome, errReplaced)
	}
	b.retry(func() error {
		results, err := f.Propose(within(t, 5*time.Second), env)
		if err == nil {
			err = results[0].Err
		}
		return err
	})
	b.f.isolate(l.host, b.hosts(), false)
	b.waitLeader(l)
	b.same()
}

// TestForwardExactlyOnce: nodes propose through leaders that come and go, try again
// what has an unknown outcome under the same request id, and each lease is bound
// exactly once.
func TestForwardExactlyOnce(t *testing.T) { simulate(t, testForwardExactlyOnce) }

func testForwardExactlyOnce(t *testing.T) {
	b := newBed(t, nil)
	b.f.latency = 10 * time.Millisecond // keeps requests in flight when a fault begins
	b.form(3, 3)
	var wg sync.WaitGroup
	var unknown, refused, done atomic.Int64
	stop := make(chan struct{})
	for _, n := range b.nodes {
		sub := b.subnet(n.Store, n.id)
		wg.Go(func() {
			var seq uint64
			for {
				select {
				case <-stop:
					return
				default:
				}
				seq++
				// Bind, then release and free: a second execution of any would be refused
				// or show, for the next request uses the same address for another owner.
				who := owner(fmt.Sprint(n.host, "-", seq))
				a := bind(sub, 2+int(seq)%500, "").Addr
				env := ipam.Envelope{Request: ipam.RequestID{Node: n.id, Seq: seq}, Commands: []ipam.Command{
					ipam.BindLease{Fence: sub.Fence(), Addr: a, Owner: who},
					ipam.ReleaseLease{Fence: sub.Fence(), Addr: a, Owner: who},
					ipam.FreeLease{Fence: sub.Fence(), Addr: a, Owner: who},
					ipam.BindLease{Fence: sub.Fence(), Addr: a, Owner: who},
				}}
				if !proposeUntil(t, n, env, &unknown, &refused) {
					return
				}
				done.Add(1)
				if seq%500 == 0 {
					return
				}
			}
		})
	}
	for range 6 {
		time.Sleep(500 * time.Millisecond)
		l := b.anyLeader()
		b.f.breakConns(func(p *pipe) bool { return p.from == l.host || p.to == l.host })
		time.Sleep(200 * time.Millisecond)
		l = b.anyLeader()
		b.f.isolate(l.host, b.hosts(), true)
		waitIn(t, 10*time.Second, func() bool { n := b.leader(); return n != nil && n != l })
		b.f.isolate(l.host, b.hosts(), false)
		b.waitLeader(l)
	}
	close(stop)
	wg.Wait()
	b.same()
	b.nodes[0].View(func(st *ipam.State) {
		for _, n := range b.nodes {
			sub := b.subnet(n.Store, n.id)
			if u := st.Usage(sub.SubnetKey); u.Cooling != 0 {
				t.Errorf("%s: %+v", n.host, u)
			}
		}
	})
	t.Logf("%d requests, %d unknown outcomes and %d refusals tried again", done.Load(), unknown.Load(), refused.Load())
	if done.Load() < 100 || unknown.Load() == 0 {
		t.Error("want at least 100 requests and one unknown outcome")
	}
}

// proposeUntil proposes until the outcome is known, and checks it.
func proposeUntil(t *testing.T, n *member1, env ipam.Envelope, unknown, refused *atomic.Int64) bool {
	for begin := time.Now(); time.Since(begin) < 20*time.Second; {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		res, err := n.Propose(ctx, env)
		cancel()
		switch {
		case err == nil:
			for i, r := range res {
				if r.Err != nil {
					t.Errorf("%s: request %d command %d: %v", n.host, env.Request.Seq, i, r.Err)
					return false
				}
			}
			if len(res) != len(env.Commands) {
				t.Errorf("%s: %d results", n.host, len(res))
			}
			visible := false
			n.View(func(st *ipam.State) {
				_, visible = st.LeaseByOwner(env.Commands[0].(ipam.BindLease).Owner)
			})
			if !visible {
				t.Errorf("%s: request %d is acknowledged and not visible here", n.host, env.Request.Seq)
			}
			return true
		case errors.Is(err, ErrUnknownOutcome):
			unknown.Add(1)
		default:
			refused.Add(1)
		}
		time.Sleep(10 * time.Millisecond)
	}
	t.Errorf("%s: request %d has no outcome", n.host, env.Request.Seq)
	return false
}

// TestAnswerLost: the leader commits, its answer never comes; the node that waits
// sees the entry itself.
func TestAnswerLost(t *testing.T) { simulate(t, testAnswerLost) }

func testAnswerLost(t *testing.T) {
	b := newBed(t, nil)
	var lose atomic.Bool
	b.prepare = func(c *Config) {
		inner := c.Forward
		c.Forward = func(ctx context.Context, l ipam.NodeID, a string, req []byte) ([]byte, error) {
			answer, err := inner(ctx, l, a, req)
			if lose.Load() {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			return answer, err
		}
	}
	b.form(3, 3)
	f := b.follower()
	lose.Store(true)
	if _, err := f.Propose(within(t, 5*time.Second), tickEnvelope()); err != nil {
		t.Error(err)
	}
	lose.Store(false)
}
