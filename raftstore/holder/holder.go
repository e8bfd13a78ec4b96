package holder

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore/journal"
)

// Holder hands out the addresses of one subnet. All methods are safe for concurrent use.
type Holder struct {
	cfg        Config
	log        *slog.Logger
	fence      ipam.Fence
	journal    *journal.Journal
	seq        *sequence
	created    bool          // the journal is new
	shared     bool          // another holder closes the journal
	start      time.Time     // zero of now()
	kick       chan struct{} // wakes Run; holds at most one
	submitting chan struct{} // holds one for each Submit under way
	pace       *rate.Limiter // counts the rounds that propose marks or releases

	mu         sync.Mutex // guards the block; never locked over I/O
	adopted    bool       // Adopt has succeeded
	closed     bool
	halted     error  // why nothing is proposed or picked any more
	retired    bool   // halted for good
	generation uint64 // the latest in which the replica had the subnet as this node's
	alone      bool   // the last commit did not come: leases are provisional at once
	caughtUp   bool   // a commit has come: the replica is as new as anybody's
	picker     *ipam.Picker
	leases     map[netip.Addr]*lease
	owners     map[ipam.Owner]*lease   // the active ones
	known      map[ipam.Owner][]*lease // active or released
	waiting    []*bindOp               // binds of the next group
	running    int                     // groups under way
	lastStart  time.Time               // when the last of them started
	unresolved []*proposal             // of unknown outcome, none of them being proposed by Bind
	reserved   map[netip.Addr]string   // the operator's reservations, as the journal has them
	reserving  map[netip.Addr]int      // addresses that a Reserve of unknown outcome is about
	kept       map[netip.Addr]bool     // reserved in the picker
	blocked    map[netip.Addr]bool     // an interface in the kernel has it without a right to it
	borrowed   map[netip.Addr]*borrowing
	looked     time.Duration  // what the last round took to look at all leases
	recheck    bool           // look at the reservations at the next round
	ops        sync.WaitGroup // Bind and Release at work; Add only under mu
}

// Open opens the journal, or makes it. Call Adopt next, then Run; or Close.
func Open(cfg Config) (*Holder, error) {
	cfg = cfg.withDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("open holder: %w", err)
	}
	j, rec, err := journal.Open(cfg.JournalPath, journal.Options{
		Header: journal.Header{Node: cfg.Node, Cluster: cfg.Cluster}, Logger: cfg.Logger, FS: cfg.FS, Go: cfg.Clock.Go, OnSync: cfg.OnSync,
	})
	if err != nil {
		return nil, fmt.Errorf("open holder: %w", err)
	}
	var used uint64
	for _, r := range rec.Records {
		if r.Op == journal.OpSeq {
			used = r.Request.Seq
		}
	}
	h := newHolder(cfg, j, newSequence(cfg.Node, j, used, cfg.Clock.Now()))
	h.created = rec.Created
	return h, nil
}

// OpenSubnet returns the holder of another subnet of this node, in another network. Both
// write to one journal and share their request numbers. Close h last.
func (h *Holder) OpenSubnet(s ipam.Subnet) (*Holder, error) {
	cfg := h.cfg
	cfg.Subnet = s
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("open holder: %w", err)
	}
	other := newHolder(cfg, h.journal, h.seq)
	h.mu.Lock()
	defer h.mu.Unlock()
	other.created, other.shared = h.created && !h.adopted, true // Adopt had the replica catch up
	return other, nil
}

func newHolder(cfg Config, j *journal.Journal, seq *sequence) *Holder {
	return &Holder{
		cfg: cfg, log: cfg.Logger, fence: cfg.Subnet.Fence(), journal: j,
		seq: seq, start: cfg.Clock.Now(), kick: make(chan struct{}, 1), submitting: make(chan struct{}, maxSubmitting),
		picker: ipam.NewPicker(cfg.Subnet.Prefix, cfg.CoolDown), pace: rate.NewLimiter(rate.Every(burstInterval), burstRounds),
		leases: make(map[netip.Addr]*lease), owners: make(map[ipam.Owner]*lease), known: make(map[ipam.Owner][]*lease),
		reserved: make(map[netip.Addr]string), reserving: make(map[netip.Addr]int),
		kept: make(map[netip.Addr]bool), blocked: make(map[netip.Addr]bool), borrowed: make(map[netip.Addr]*borrowing),
	}
}

// closeWait bounds how long a disk that hangs holds up Close.
const closeWait = 3 * time.Second

// Close waits for the operations that have begun and closes the journal. Run calls
// it at its end. It may be called twice.
func (h *Holder) Close() error {
	h.mu.Lock()
	closed := h.closed
	h.closed = true
	h.mu.Unlock()
	if closed {
		return nil
	}
	done := make(chan error, 1)
	h.cfg.Clock.Go(func() {
		h.ops.Wait()
		if h.shared {
			done <- nil
			return
		}
		done <- h.journal.Close()
	})
	select {
	case err := <-done:
		return err
	case <-time.After(closeWait):
		return errors.New("close holder: the journal is still being written, is the disk hanging?")
	}
}

// now returns monotonic time in nanoseconds.
func (h *Holder) now() int64 { return int64(h.cfg.Clock.Now().Sub(h.start)) }

// Audit lets Run compare journal and replica now, after the replica was replaced by a
// restore or caught up with the leader's. It does not block.
func (h *Holder) Audit() { h.wake() }

// wake lets Run look for work.
func (h *Holder) wake() {
	chans.Notify(h.kick)
}

// Lookup returns the owner's lease. A lease that Bind is still working on does not count.
func (h *Holder) Lookup(o ipam.Owner) (Lease, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if l := h.owners[o]; l != nil && !l.binding {
		return h.view(l), true
	}
	return Lease{}, false
}

// LookupAddr returns the active lease of an address.
func (h *Holder) LookupAddr(a netip.Addr) (Lease, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if l := h.leases[a]; l != nil && l.active && !l.binding {
		return h.view(l), true
	}
	return Lease{}, false
}

// All returns the active leases, by address.
func (h *Holder) All() []Lease {
	h.mu.Lock()
	defer h.mu.Unlock()
	out := make([]Lease, 0, len(h.owners))
	for _, l := range h.owners {
		if !l.binding {
			out = append(out, h.view(l))
		}
	}
	slices.SortFunc(out, func(a, b Lease) int { return a.Addr.Compare(b.Addr) })
	return out
}

// Counts counts the addresses.
func (h *Holder) Counts() Counts {
	h.mu.Lock()
	defer h.mu.Unlock()
	p := h.picker.Counts()
	c := Counts{Total: p.Total, Reserved: p.Reserved}
	now := h.now()
	for _, l := range h.leases {
		switch {
		case l.active && l.attached:
			c.Attached++
		case l.active:
			c.Bound++
		case h.kept[l.addr]: // counted as reserved
		case l.proposal != nil || !h.cooled(l, now):
			c.Cooling++
		}
		if l.active && !l.confirmed {
			c.Provisional++
		}
	}
	c.Free = max(0, c.Total-c.Reserved-c.Bound-c.Attached-c.Cooling)
	return c
}

// Status tells why the holder does not do all of its work: it wraps ErrFenced,
// raftstore.ErrStopped or journal.ErrFailed; nil when all is well. Alone reports whether leases are
// provisional for want of a leader.
func (h *Holder) Status() (alone bool, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.alone, errors.Join(h.halted, h.journal.Failed())
}

// ProbeJournal returns an error if the journal might be unable to store a new lease; see journal.Journal.Probe.
func (h *Holder) ProbeJournal(ctx context.Context) error { return h.journal.Probe(ctx) }

// JournalSize returns the bytes of the journal's file and about how many records it
// amounts to.
func (h *Holder) JournalSize() (bytes int64, records int) {
	bytes, _ = h.journal.Size()
	return bytes, h.journal.Records()
}

// Attached tells whether an interface of the owner carries its address. It is
// replicated later, if it lasts. It does nothing for an owner without a lease.
func (h *Holder) Attached(o ipam.Owner, attached bool) {
	h.mu.Lock()
	l := h.owners[o]
	changed := l != nil && l.attached != attached
	if changed {
		l.attached, l.attachedAt = attached, h.now()
	}
	h.mu.Unlock()
	if changed {
		h.wake()
	}
}

// cooled reports whether a released lease has cooled off.
func (h *Holder) cooled(l *lease, now int64) bool {
	return l.cooling && now-l.released >= int64(h.cfg.CoolDown)
}

// cool starts the cooling of a released lease, unless a command on it is unresolved:
// then untrack does. The caller holds h.mu.
func (h *Holder) cool(l *lease) {
	if l.active || l.cooling || l.proposal != nil {
		return
	}
	l.cooling, l.released = true, h.now()
	h.picker.Release(l.addr, l.released)
}

// track records that f is under way. The addresses of its leases are not picked until
// untrack; see take. The caller holds h.mu.
func (h *Holder) track(f *proposal) {
	for _, l := range f.leases {
		l.proposal = f
		if !l.active && l.cooling {
			_ = h.picker.Take(l.addr) // refused when it was reserved: that keeps it as well
		}
	}
}

// untrack records that the outcome of f is known. The caller holds h.mu.
func (h *Holder) untrack(f *proposal) {
	for _, l := range f.leases {
		if l.proposal != f {
			continue
		}
		l.proposal = nil
		switch now := h.now(); {
		case l.active:
		case h.leases[l.addr] != l: // Another lease has replaced l; see inheritProposal.
		case h.cooled(l, now):
			h.picker.Free(l.addr)
		default:
			l.cooling = false
			h.cool(l)
		}
	}
	h.unresolved = slices.DeleteFunc(h.unresolved, func(g *proposal) bool { return g == f })
}

// drop forgets a lease that no caller has seen, and restores what was known of the address
// before. The caller holds h.mu.
func (h *Holder) drop(l *lease) {
	if h.owners[l.owner] == l {
		delete(h.owners, l.owner)
	}
	if h.leases[l.addr] != l {
		return
	}
	h.remove(l)
	if p := l.before; p != nil {
		h.put(p)
		if !h.cooled(p, h.now()) {
			p.cooling = false
			h.cool(p)
			return
		}
	}
	h.picker.Free(l.addr)
}

// put makes l what is known of its address. The caller holds h.mu.
func (h *Holder) put(l *lease) {
	if old := h.leases[l.addr]; old == l {
		return
	} else if old != nil {
		h.remove(old)
	}
	h.leases[l.addr] = l
	h.known[l.owner] = append(h.known[l.owner], l)
}

// remove makes nothing known of the address of l, which put has put there. The caller
// holds h.mu.
func (h *Holder) remove(l *lease) {
	delete(h.leases, l.addr)
	of := slices.DeleteFunc(h.known[l.owner], func(other *lease) bool { return other == l })
	if h.known[l.owner] = of; len(of) == 0 {
		delete(h.known, l.owner)
	}
}

// leasesOf returns an owner's leases, active or released, by address. The caller holds h.mu.
func (h *Holder) leasesOf(o ipam.Owner) []*lease {
	all := slices.Clone(h.known[o])
	slices.SortFunc(all, func(a, b *lease) int { return a.addr.Compare(b.addr) })
	return all
}

// halt stops all picking and proposing; only a reclaim undoes it (awaitsClaim). The caller holds h.mu.
func (h *Holder) halt(err error) {
	if h.halted != nil {
		return
	}
	h.halted = err
	const nodeHalted = "no new containers are attached on this node; running containers keep their networks"
	subnet := h.cfg.Subnet
	switch {
	case errors.Is(err, ipam.ErrNodeRemoved):
		// An operator has removed this node, so the refusal is expected.
		h.log.Warn(nodeHalted, "subnet", subnet.Prefix, "error", err)
	case errors.Is(err, ErrFenced) && subnet.Network != ipam.DefaultNetwork:
		// Usually a proposal has raced with `network rm` or `compose down`. The holders of other networks keep running.
		h.log.Info("stopped allocating addresses in a subnet", "network", subnet.Network, "subnet", subnet.Prefix, "reason", err)
	default:
		h.log.Error(nodeHalted, "subnet", subnet.Prefix, "error", err)
	}
}

// begin is called under h.mu by an operation that is about to work on l.
func (h *Holder) begin(l *lease) {
	l.op = make(chan struct{})
	h.ops.Add(1)
}

// end ends what begin began. The caller holds h.mu.
func (h *Holder) end(l *lease) {
	close(l.op)
	l.op, l.binding, l.before = nil, false, nil
	h.ops.Done()
}

// usable tells why no operation may begin. The caller holds h.mu.
func (h *Holder) usable() error {
	switch {
	case h.closed:
		return ErrClosed
	case !h.adopted:
		return ErrNotAdopted
	}
	return nil
}
