package raftstore

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"stellar.io/stellar/ipam"
)

// inbound is the stream as the follower reads it.
type inbound struct {
	f      *follower
	conn   net.Conn
	from   candidate
	head   [frameHead]byte
	since  time.Time // when there was no leader first; zero: there is one
	settle time.Time // when to look for the server of choice
	led    bool
	slack  time.Duration // see beatSlack

	start   position // of this node when the stream began
	matches bool     // the server has shown that its history contains start
}

func (in *inbound) lacksLeader(now time.Time) time.Duration {
	if in.since.IsZero() {
		return 0
	}
	return now.Sub(in.since)
}

// leader returns the leader that the server has named, or else the server itself.
func (in *inbound) leader() ipam.NodeID {
	in.f.mu.Lock()
	defer in.f.mu.Unlock()
	if in.f.standing == nil {
		return in.from.id
	}
	return cmp.Or(nodeID(in.f.standing.leader), in.from.id)
}

// frame reads and executes one frame.
func (in *inbound) frame(ctx context.Context) error {
	kind, b, err := in.read()
	if err != nil {
		return err
	}
	f := in.f
	switch kind {
	case frameStanding:
		st, err := decodeStanding(b)
		if err != nil {
			return err
		}
		f.mu.Lock()
		first := f.server != in.from.id
		f.standing, f.server, f.serverAddr, f.heard = st, in.from.id, in.from.address, time.Now()
		f.mu.Unlock()
		if first {
			f.s.cfg.Logger.Info("following a control node", "server", in.from.id.Short(), "index", f.s.fsm.index())
		}
		switch {
		case st.leader != "":
			in.since, in.led = time.Time{}, true
		case in.since.IsZero():
			in.since = time.Now()
		}
	case frameBeat:
		if len(b) != 12 {
			return fmt.Errorf("%w: beat", errFrame)
		}
		f.mu.Lock()
		f.heard, f.serverAt = time.Now(), binary.BigEndian.Uint64(b)
		f.ago = time.Duration(binary.BigEndian.Uint32(b[8:])) * time.Millisecond
		f.mu.Unlock()
		return in.pace()
	case frameEntries:
		return in.entries(b)
	case frameSnapshot:
		if len(b) != 8 {
			return fmt.Errorf("%w: snapshot", errFrame)
		}
		return in.snapshot(ctx, binary.BigEndian.Uint64(b))
	case frameRefused:
		return fmt.Errorf("refused: %q", b)
	default:
		return fmt.Errorf("%w: type %d", errFrame, kind)
	}
	return nil
}

// read reads one frame. A server that says nothing for followSilence, and the slack, has gone.
func (in *inbound) read() (kind byte, body []byte, err error) {
	if err := in.conn.SetReadDeadline(time.Now().Add(followSilence + in.slack)); err != nil {
		return 0, nil, err
	}
	kind, n, err := readFrameHead(in.conn, &in.head)
	if err != nil {
		return 0, nil, err
	}
	body = make([]byte, n) // the state may keep parts of it
	_, err = io.ReadFull(in.conn, body)
	return kind, body, err
}

// entries applies what a frame holds.
func (in *inbound) entries(b []byte) error {
	f := in.f
	for len(b) > 0 {
		l, prev, rest, ok := cutRecord(b)
		if !ok {
			return fmt.Errorf("%w: entry", errFrame)
		}
		b = rest
		if !in.matches { // The stream begins with this node's last command.
			if entryChecksum(&l) != in.start.Checksum {
				return f.s.diverge(in.leader())
			}
			in.matches = true
			continue
		}
		if at := f.s.fsm.index(); at != prev {
			return fmt.Errorf("%w: entry %d comes after %d, but this node is at %d", errFrame, l.Index, prev, at)
		}
		if a := f.s.fsm.Apply(&l).(applied); a.err != nil {
			return a.err
		}
	}
	f.mu.Lock()
	f.heard = time.Now()
	f.serverAt = max(f.serverAt, f.s.fsm.index())
	f.mu.Unlock()
	return nil
}

// snapshot puts the server's state in the place of this node's.
func (in *inbound) snapshot(ctx context.Context, size uint64) error {
	if size > maxBackup {
		return fmt.Errorf("%w: snapshot of %d bytes", errFrame, size)
	}
	f := in.f
	st, info, err := readBackup(&chunks{in: in, left: size})
	if errors.Is(err, ipam.ErrSnapshotVersion) {
		f.s.fsm.stop(err) // as at an entry that this program does not know
	}
	if err != nil {
		return fmt.Errorf("snapshot of the control node: %w", err)
	}
	now, _ := st.Cluster()
	f.s.View(func(old *ipam.State) {
		c, ok := old.Cluster()
		switch {
		case !ok:
		case c.ID != now.ID:
			err = fmt.Errorf("%w: %s, but this cluster is %s", ErrOtherCluster, now.ID, c.ID)
		case !follows(now, c.Generation, c.Life):
			err = fmt.Errorf("%w: generation %d, but this node is at %d", ErrOtherCluster, now.Generation, c.Generation)
		case now.Generation == c.Generation && st.Index() < old.Index():
			err = fmt.Errorf("%w: the control node is at index %d, this node at %d", ErrPassed, st.Index(), old.Index())
		case now.Generation > c.Generation && f.s.cfg.OnNewGeneration != nil:
			f.s.cfg.OnNewGeneration(old)
		}
	})
	if err != nil {
		return err
	}
	if err := f.s.checkSnapshot(ctx, in.leader(), st); err != nil {
		return err
	}
	f.s.fsm.replace(st)
	in.matches = true
	f.s.fsm.topologyUnsaved.Store(true) // a snapshot may contain any change
	f.mu.Lock()
	f.heard, f.savedAt = time.Now(), 0 // The saved state may have the same index.
	f.snapshots++
	f.serverAt = max(f.serverAt, st.Index())
	f.mu.Unlock()
	f.s.cfg.Logger.Info("the control node's state was taken over", "server", in.from.id.Short(), "index", info.Index)
	return nil
}

// chunks reads a snapshot that comes in frames.
type chunks struct {
	in   *inbound
	left uint64
	part []byte
}

// Read implements io.Reader.
func (c *chunks) Read(b []byte) (int, error) {
	for len(c.part) == 0 {
		if c.left == 0 {
			return 0, io.EOF
		}
		kind, part, err := c.in.read()
		switch {
		case err != nil:
			return 0, err
		case kind != frameChunk || uint64(len(part)) > c.left:
			return 0, fmt.Errorf("%w: in a snapshot", errFrame)
		}
		c.part = part
		c.left -= uint64(len(part))
	}
	n := copy(b, c.part)
	c.part = c.part[n:]
	return n, nil
}
