package names

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"time"

	"stellar.io/stellar/ipam"
)

const (
	// A container that is not ready is asked every probeSoon, one that is every probePause:
	// from its end on, its service's name leads there for that long at most.
	probeSoon, probePause = 100 * time.Millisecond, 250 * time.Millisecond
	// probeTime is how long it may take to take a connection. probeMisses times in a row it
	// may take longer; a refusal counts at once.
	probeTime   = time.Second
	probeMisses = 2
	// offerPause collects changes; offerRetry is when what did not succeed is tried again.
	offerPause, offerRetry = 5 * time.Millisecond, time.Second
)

// Offer is a container of this node that has a name in common with others, or says when it
// is ready.
type Offer struct {
	Owner    ipam.Owner
	Addr     netip.Addr
	Hostname string
	Service  string // "": its own name alone is answered while it is ready
	Port     uint16 // ready while it takes connections there; 0: always
}

// AnnouncerConfig is what an Announcer needs.
type AnnouncerConfig struct {
	// Offers returns those of this node, and a channel that closes when they may change.
	Offers func() ([]Offer, <-chan struct{})
	// Names returns the names of this node's leases: those that are not zero, and those of the
	// owners in stored. It omits an owner whose names are not known yet. nil: none are announced.
	Names   func(stored map[ipam.Owner]bool) map[ipam.Owner]ipam.LeaseNames
	Node    ipam.NodeID
	View    func(func(*ipam.State))
	Propose func(ctx context.Context, first ipam.Command, more ...ipam.Command) error
	Logger  *slog.Logger
}

// Announcer keeps what this node's containers offer in the replicated state, and looks after
// those that say when they are ready. Make it with NewAnnouncer, run it with Run.
type Announcer struct {
	cfg  AnnouncerConfig
	wake chan struct{}

	mu    sync.Mutex // guards what follows
	ready map[Offer]bool
}

// NewAnnouncer returns an announcer that does nothing yet.
func NewAnnouncer(cfg AnnouncerConfig) *Announcer {
	return &Announcer{cfg: cfg, wake: make(chan struct{}, 1), ready: map[Offer]bool{}}
}

// Applied hears what has changed in the state. It never blocks.
func (a *Announcer) Applied(deltas []ipam.Delta) {
	for _, d := range deltas {
		if l, ok := d.(ipam.LeasePut); ok && l.Lease.Node == a.cfg.Node {
			a.poke()
			return
		}
	}
}

func (a *Announcer) poke() {
	select {
	case a.wake <- struct{}{}:
	default:
	}
}

// Run works until ctx ends.
func (a *Announcer) Run(ctx context.Context) error {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	probes := map[Offer]context.CancelFunc{}
	var told error
	for ctx.Err() == nil {
		offers, changed := a.cfg.Offers()
		there := map[Offer]bool{}
		for _, o := range offers {
			if there[o] = true; o.Port == 0 || probes[o] != nil {
				continue
			}
			probing, stop := context.WithCancel(ctx)
			probes[o] = stop
			tasks.Go(func() { a.probe(probing, o) })
		}
		for o, stop := range probes {
			if !there[o] {
				stop()
				delete(probes, o)
				a.mu.Lock()
				delete(a.ready, o)
				a.mu.Unlock()
			}
		}
		err := errors.Join(a.announceNames(ctx), a.announce(ctx, offers))
		if err != nil && told == nil && ctx.Err() == nil {
			a.cfg.Logger.Info("what containers offer is not known to the cluster yet, will retry", "err", err)
		}
		told = err
		select {
		case <-ctx.Done():
		case <-changed:
		case <-a.wake:
		case <-time.After(offerRetry):
		}
		select {
		case <-ctx.Done():
		case <-time.After(offerPause):
		}
	}
	for _, stop := range probes {
		stop()
	}
	return nil
}

// announce proposes what the state lacks or has wrongly.
func (a *Announcer) announce(ctx context.Context, offers []Offer) error {
	var due []ipam.Command
	a.cfg.View(func(s *ipam.State) { due = a.plan(s, offers) })
	return a.propose(ctx, due)
}

// propose sends commands in batches.
func (a *Announcer) propose(ctx context.Context, due []ipam.Command) error {
	for len(due) > 0 {
		n := min(len(due), ipam.MaxCommands/4)
		if err := a.cfg.Propose(ctx, due[0], due[1:n]...); err != nil {
			return err
		}
		due = due[n:]
	}
	return nil
}

// plan compares what is offered with the state. A lease that is not there yet will wake us.
func (a *Announcer) plan(s *ipam.State, offers []Offer) (due []ipam.Command) {
	want := map[ipam.Lease]ipam.Service{}
	for sub := range s.SubnetsOf(a.cfg.Node) {
		for l := range s.Services(sub.SubnetKey) {
			want[l] = ipam.Service{} // unless it is offered still
		}
	}
	a.mu.Lock()
	for _, o := range offers {
		if l, ok := s.Lease(o.Addr); ok && l.Owner == o.Owner && l.State != ipam.Cooling {
			if name := cmp.Or(o.Service, nameOf(o.Hostname, o.Owner.ID)); name != "" {
				want[l] = ipam.Service{Name: name, Port: o.Port, Ready: o.Port == 0 || a.ready[o]}
			}
		}
	}
	a.mu.Unlock()
	for l, to := range want {
		if sub, _ := s.Subnet(l.Subnet); l.Node == a.cfg.Node && s.Service(l) != to {
			due = append(due, ipam.SetService{
				Fence: ipam.Fence{Subnet: l.Subnet, Node: a.cfg.Node, Epoch: sub.Epoch}, Addr: l.Addr, Owner: l.Owner, Service: to,
			})
		}
	}
	return due
}

// probe looks whether a container takes connections, until ctx ends.
func (a *Announcer) probe(ctx context.Context, o Offer) {
	var misses int
	var ready bool
	for ctx.Err() == nil {
		now, sure := takes(ctx, netip.AddrPortFrom(o.Addr, o.Port))
		if misses++; now {
			misses = 0
		}
		if now != ready && (now || sure || misses >= probeMisses) {
			ready = now
			a.judged(ctx, o, ready)
		}
		pause := probeSoon
		if ready {
			pause = probePause
		}
		select {
		case <-ctx.Done():
		case <-time.After(pause):
		}
	}
}

// judged notes whether a container is ready, unless its probe has been ended.
func (a *Announcer) judged(ctx context.Context, o Offer, ready bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if ctx.Err() == nil {
		a.ready[o] = ready
		a.poke()
	}
}

// takes reports whether somebody takes a connection, and whether a no is certain.
func takes(ctx context.Context, at netip.AddrPort) (yes, sure bool) {
	ctx, cancel := context.WithTimeout(ctx, probeTime)
	defer cancel()
	c, err := new(net.Dialer).DialContext(ctx, "tcp", at.String())
	if err != nil {
		return false, errors.Is(err, syscall.ECONNREFUSED)
	}
	c.Close()
	return true, true
}
