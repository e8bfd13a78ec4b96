package raftstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"stellar.io/stellar/internal/base/backoff"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/ipam"
)

const (
	// leaderless is for how long a follower stays with a server that hears of no leader,
	// at first; twice as long each time that the next one does not either.
	leaderless    = 2 * time.Second
	maxLeaderless = 32 * time.Second
	// followPause is the pause after all servers have failed, at first and at most.
	followPause    = 200 * time.Millisecond
	maxFollowPause = 2 * time.Second
	// followDial bounds the making of a connection. A process that has ended refuses at
	// once; a server that many call at the same time needs a while, and who gave up too
	// early would call it again.
	followDial = 4 * time.Second
	// followJitter, and followShare for each node of the cluster, at most maxFollowJitter,
	// spread the followers of a server that has gone over time: it takes the next one
	// about a millisecond of a processor to let one in.
	followJitter    = 200 * time.Millisecond
	followShare     = 300 * time.Microsecond
	maxFollowJitter = 1500 * time.Millisecond
	// settleEvery is how often a follower goes back to the server that is its first
	// choice, so that a server that was away gets its share again. Up to a fifth more.
	settleEvery = 5 * time.Minute
	// divergedPause is the time between two attempts of a diverged follower. Each attempt may cost a snapshot.
	divergedPause = 30 * time.Second
)

// follower is this node's part in a cluster that it does not share Raft with: it
// follows a server. The problems that it answers:
//
//   - A server dies and says nothing: signs of life every second, another server after
//     three without, by the index that the follower has; a snapshot only when the other
//     one does not hold what came since.
//   - A server is alive and cut off from the leader: it says so, and the follower goes.
//   - A thousand followers choose the same server: each has an order of its own.
//   - The cluster was restored: each snapshot names its life of the cluster.
//   - The server was rolled back: the follower asks for its own last command again, and compares it.
type follower struct {
	s       *Store
	unlock  func() error
	told    map[ipam.NodeID]string // servers, as of the join
	running atomic.Bool
	wide    atomic.Bool // something that all nodes should know came since the last save

	mu         sync.Mutex // guards what follows
	server     ipam.NodeID
	serverAddr string
	heard      time.Time     // the last frame of that server
	slack      time.Duration // see beatSlack; zero while no server is followed
	ago        time.Duration // since it had a word of the leader, then
	serverAt   uint64        // its last index, then
	standing   *standing     // the last one that any server sent; nil: none
	snapshots  uint64        // received
	savedAt    uint64
}

// errNoLeaderThere ends a stream of a server that hears of no leader.
var errNoLeaderThere = errors.New("the control node has no contact with a leader")

// errSettle ends a stream because there is a better server.
var errSettle = errors.New("switching back to the preferred control node")

func (s *Store) isFollowing() bool { return s.following != nil && s.following.running.Load() }

// leader returns who leads by the word of a server that was heard a moment ago, also
// while this node goes from one to the next: the leader is asked directly.
func (f *follower) leader() (raft.ServerAddress, raft.ServerID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.standing == nil || time.Since(f.heard) > followSilence+f.slack || f.s.history.hasDiverged() {
		return "", ""
	}
	id := f.standing.leader
	if a := f.s.cfg.addressOf(nodeID(id)); a != "" {
		return raft.ServerAddress(a), id
	}
	return raft.ServerAddress(f.standing.address()), id
}

// via returns whom a request to the leader is sent to: the server that is followed, or
// the leader itself while this node goes from one to the next.
func (f *follower) via(leader ipam.NodeID, addr string) (ipam.NodeID, string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.server == "" {
		return leader, addr
	}
	return f.server, f.serverAddr
}

// contact returns since when no leader was heard of, negative if never.
func (f *follower) contact() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.heard.IsZero() || f.s.history.hasDiverged() {
		return -1
	}
	return f.ago + time.Since(f.heard)
}

// removed reports whether this node's own record is a tombstone.
func (f *follower) removed() (yes bool) {
	_, yes = f.s.record(f.s.cfg.NodeID)
	return yes
}

// runFollower is Run on a follower.
func (s *Store) runFollower(ctx context.Context) error {
	f := s.following
	s.fsm.hint = func(uint64, uint64) { f.wide.Store(true) }
	f.running.Store(true)
	close(s.started)
	// It has no part in Raft, and serves nobody: a chain of followers would be late.
	for _, l := range []StreamLayer{s.cfg.Streams, s.cfg.Followers} {
		if l != nil {
			l.Close()
		}
	}
	var tasks sync.WaitGroup
	tctx, cancel := context.WithCancel(ctx)
	defer cancel()
	tasks.Go(func() { f.keepSaved(tctx) })
	if s.cfg.Followers != nil {
		tasks.Go(func() { f.run(tctx) })
		tasks.Go(func() { s.watchHistory(tctx) })
	}
	select {
	case <-ctx.Done():
	case <-s.fsm.stopped:
		s.cfg.Logger.Error("a committed entry cannot be applied; this node has stopped following", "error", s.fsm.err())
		s.stop()
		<-ctx.Done()
	}
	s.stop()
	cancel()
	s.endOnce.Do(func() { close(s.ended) })
	s.drain()
	tasks.Wait()
	var err error
	if s.fsm.err() == nil {
		err = errors.Join(err, f.save())
	}
	if err := errors.Join(err, f.unlock()); err != nil {
		return fmt.Errorf("close store: %w", err)
	}
	return nil
}

// run follows one server after the other until ctx ends or the state has stopped.
func (f *follower) run(ctx context.Context) {
	log := f.s.cfg.Logger
	var failedRounds, leaderlessServers int // in a row
	var left ipam.NodeID                    // the server that was left last
	for ctx.Err() == nil && f.s.fsm.err() == nil {
		served := false
		for _, c := range f.candidates(left) {
			led, err := f.follow(ctx, c, backoff.Delay(leaderlessServers, leaderless, maxLeaderless))
			f.leave()
			if ctx.Err() != nil || f.s.fsm.err() != nil {
				return
			}
			left = c.id
			if f.s.history.hasDiverged() {
				f.pauseWhileDiverged(ctx)
				continue
			}
			if led {
				leaderlessServers = 0
			} else if errors.Is(err, errNoLeaderThere) {
				leaderlessServers++
			}
			if errors.Is(err, errSettle) {
				left, served = "", true
				break
			}
			if led { // it was a stream, not an attempt
				served = true
				log.Warn("lost the control node that this node follows, looking for another", "server", c.id.Short(), "error", err)
				break
			}
			log.Debug("cannot follow a control node", "server", c.id.Short(), "error", err)
		}
		if served {
			failedRounds = 0
			chans.Sleep(ctx, rand.N(f.jitter()))
			continue
		}
		left = ""
		chans.Sleep(ctx, backoff.Jitter(backoff.Delay(failedRounds, followPause, maxFollowPause), 0.5, 1.5))
		failedRounds++
	}
}

// pauseWhileDiverged waits for divergedPause, or until the leader has been recovered.
func (f *follower) pauseWhileDiverged(ctx context.Context) {
	for end := time.Now().Add(divergedPause); f.s.history.hasDiverged() && time.Now().Before(end); {
		if !chans.Wait(ctx, chans.NextTick(time.Second)) {
			return
		}
	}
}

// jitter returns for how long a follower waits at most before it calls another server.
func (f *follower) jitter() time.Duration {
	nodes := 0
	f.s.View(func(st *ipam.State) {
		for range st.Nodes() {
			nodes++
		}
	})
	return min(followJitter+followShare*time.Duration(nodes), maxFollowJitter)
}

// leave notes that no server is followed.
func (f *follower) leave() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.server, f.slack = "", 0
}

// candidate is a server that may be followed.
type candidate struct {
	id      ipam.NodeID
	address string
	member  bool // of Raft, by the last word of a server
	score   uint64
}

// candidates returns the servers in this follower's own order: members of Raft, of
// which left, which was just left, comes last; then others that may have become members
// meanwhile.
func (f *follower) candidates(left ipam.NodeID) []candidate {
	addresses := map[ipam.NodeID]string{}
	if more := f.s.cfg.MoreServers; more != nil {
		maps.Copy(addresses, more())
	}
	maps.Copy(addresses, f.told)
	members := map[ipam.NodeID]bool{}
	f.mu.Lock()
	if f.standing != nil {
		for _, m := range f.standing.members {
			addresses[nodeID(m.ID)] = string(m.Address)
			members[nodeID(m.ID)] = true
		}
	}
	f.mu.Unlock()
	f.s.View(func(st *ipam.State) {
		for n := range st.Nodes() {
			if n.Removed || n.Role != ipam.RoleServer {
				delete(addresses, n.ID)
			} else if _, known := addresses[n.ID]; !known {
				addresses[n.ID] = n.Address
			}
		}
	})
	delete(addresses, f.s.cfg.NodeID)
	var list []candidate
	for id, a := range addresses {
		if now := f.s.cfg.addressOf(id); now != "" {
			a = now
		}
		h := fnv.New64a()
		io.WriteString(h, string(f.s.cfg.NodeID)+string(id))
		c := candidate{id, a, members[id], mix(h.Sum64())}
		if id == left {
			c.score = 0
		}
		if a != "" {
			list = append(list, c)
		}
	}
	slices.SortFunc(list, func(a, b candidate) int {
		if a.member != b.member {
			return map[bool]int{true: -1, false: 1}[a.member]
		}
		return cmp.Or(cmp.Compare(b.score, a.score), cmp.Compare(a.id, b.id))
	})
	return list
}

// mix spreads what FNV leaves alike in the high bits of similar texts (MurmurHash3's
// finalizer).
func mix(h uint64) uint64 {
	h ^= h >> 33
	h *= 0xff51afd7ed558ccd
	h ^= h >> 33
	h *= 0xc4ceb9fe1a85ec53
	return h ^ h>>33
}

// follow follows one server until the stream ends. led: it knew a leader.
func (f *follower) follow(ctx context.Context, c candidate, patience time.Duration) (led bool, err error) {
	conn, err := f.s.cfg.Followers.Dial(c.address, followDial)
	if err != nil {
		return false, err
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()
	start := f.s.fsm.position()
	h, err := f.hello(start).encode()
	if err != nil {
		return false, err
	}
	if err := conn.SetDeadline(time.Now().Add(followSilence)); err != nil {
		return false, err
	}
	if _, err := conn.Write(h); err != nil {
		return false, err
	}
	opened := time.Now()
	in := &inbound{f: f, conn: conn, from: c, start: start, since: opened, settle: opened.Add(settleEvery + rand.N(settleEvery/5))}
	for {
		if err := in.frame(ctx); err != nil {
			return in.led, err
		}
		if in.matches && in.since.IsZero() {
			f.s.confirmHistory(in.slack)
		}
		switch now := time.Now(); {
		case f.s.history.hasDiverged() && now.Sub(opened) > followSilence:
			return in.led, ErrDiverged
		case in.lacksLeader(now) > patience:
			return in.led, errNoLeaderThere
		case now.After(in.settle):
			if best := f.candidates(""); len(best) > 0 && best[0].id != c.id && f.reachable(best[0]) {
				return in.led, errSettle
			}
			in.settle = now.Add(settleEvery)
		}
	}
}

// reachable reports whether a server lets this node in.
func (f *follower) reachable(c candidate) bool {
	conn, err := f.s.cfg.Followers.Dial(c.address, followDial)
	if err != nil {
		return false
	}
	return conn.Close() == nil
}

// hello asks for the commands from this node's last one on, so that inbound can compare that command. A node that does
// not know its last command asks for a snapshot instead.
func (f *follower) hello(at position) hello {
	h := hello{node: f.s.cfg.NodeID, tags: f.s.tagBase, index: at.Index}
	if at.Checksum != 0 {
		h.cluster, h.generation, h.life, h.index = at.Cluster, at.Generation, at.Life, at.Previous
	}
	return h
}
