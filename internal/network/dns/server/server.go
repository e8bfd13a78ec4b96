package server

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/network/dns/control"
	"stellar.io/stellar/internal/network/dns/zone"
)

// Config is what a Server is made of. It is not changed after New.
type Config struct {
	// StateFile keeps the last zone; "": in memory only.
	StateFile string
	// ResolvConf is the host's; "": /etc/resolv.conf.
	ResolvConf string
	Port       uint16 // 0: 53
	Version    string // of the program: the agent's puts its own in the place of another
	Logger     *slog.Logger
	// Passed are the sockets of the process before; see Inherited. Begun is called when they
	// are read.
	Passed *Sockets
	Begun  func()
	// Kept is called when the zone has been saved and no further change waits, so that the memory that both took can
	// be released.
	Kept func()
}

// Server answers the containers of one node. Make it with New, run it with Run.
type Server struct {
	cfg      Config
	log      *slog.Logger
	zone     *zone.Zone
	monitor  *monitor.Monitor
	process  uint64 // see PeersReply
	host     *resolver
	limits   *limits
	relays   relays
	settings atomic.Pointer[zone.Settings]
	changed  chan struct{} // filled when the settings are others
	dirty    chan struct{} // filled when the zone is to be kept
	urgent   chan struct{} // filled when the next save must not wait
	served   atomic.Uint64 // questions
	refused  atomic.Uint64 // questions beyond a client's share
	lastFail atomic.Int64  // when the host's resolver was last complained about, unix seconds
	feeds    atomic.Int32  // agents that are connected
	problem  atomic.Pointer[string]

	forwardTimeout time.Duration // forwardTime, except in tests

	mu      sync.Mutex // guards what follows
	sockets *Sockets   // nil: nothing listens

	handoverMu sync.Mutex // held while a successor starts

	feedMu sync.Mutex // guards feed, and is held while its update is applied
	feed   *Feed      // the latest; nil when that has ended

	saveMu sync.Mutex // serialises saves
}

// New returns a server with the zone that was kept last.
func New(cfg Config) *Server {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.ResolvConf == "" {
		cfg.ResolvConf = "/etc/resolv.conf"
	}
	if cfg.Port == 0 {
		cfg.Port = 53
	}
	s := &Server{cfg: cfg, log: cfg.Logger, zone: zone.NewZone(), limits: newLimits(), changed: make(chan struct{}, 1), dirty: make(chan struct{}, 1)}
	s.urgent = make(chan struct{}, 1)
	s.relays = relays{added: make(chan struct{}, 1), byOwner: map[string]*relay{}, byLease: map[netip.Addr]*control.Relay{}}
	s.host = newResolver(cfg.ResolvConf, s.own)
	s.forwardTimeout = forwardTime
	s.settings.Store(&zone.Settings{})
	peers, err := s.load()
	if err != nil {
		s.log.Warn("cannot read saved DNS names: waiting for the agent", "err", err)
	}
	s.process = rand.Uint64()
	s.newMonitor(peers)
	return s
}

// own reports whether an address is where this server listens.
func (s *Server) own(a netip.Addr) bool { return a == s.settings.Load().Listen }

// Run serves until ctx ends. What has been asked by then is answered.
func (s *Server) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var tasks sync.WaitGroup
	tasks.Go(func() { s.monitor.Run(ctx) })
	tasks.Go(func() { s.reportDemand(ctx) })
	if s.cfg.Passed != nil {
		s.relays.inherit(ctx, s, s.cfg.Passed.relays)
	}
	tasks.Go(func() { s.relays.run(ctx, s) })
	tasks.Go(func() { s.keep(ctx) })
	tasks.Go(func() { s.host.watch(ctx) })
	err := s.listen(ctx)
	cancel()
	tasks.Wait()
	if isReplaced := s.relays.handedOver.Load() != nil; isReplaced {
		return err // The state file belongs to the new server.
	}
	return errors.Join(err, s.Save())
}

// listen has sockets at the address of the settings, and others when that changes. The former ones answer until then.
func (s *Server) listen(ctx context.Context) error {
	var retiring sync.WaitGroup
	defer retiring.Wait()
	var at netip.AddrPort
	use := func(sockets *Sockets) {
		s.mu.Lock()
		old := s.sockets
		s.sockets = sockets
		s.mu.Unlock()
		if old != nil {
			retiring.Go(old.retire)
		}
		if at = (netip.AddrPort{}); sockets == nil {
			return
		}
		at = sockets.addr()
		s.serve(ctx, sockets)
		if s.cfg.Begun != nil {
			s.cfg.Begun()
		}
		s.log.Info("answering", "address", at.Addr())
	}
	defer use(nil)
	use(s.cfg.Passed)
	for {
		var retry <-chan time.Time
		settings := s.settings.Load()
		if want := netip.AddrPortFrom(settings.Listen, cmp.Or(settings.Port, s.cfg.Port)); want.IsValid() && want != at {
			sockets, err := openSockets(ctx, want)
			if s.setProblem(err); err != nil {
				retry = time.After(time.Second)
			}
			use(sockets)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-s.changed:
		case <-retry:
		}
	}
}

func (s *Server) setProblem(err error) {
	if err == nil {
		s.problem.Store(nil)
		return
	}
	text := err.Error()
	if old := s.problem.Swap(&text); old == nil || *old != text {
		s.log.Error("cannot serve DNS, will retry", "err", err)
	}
}

// failed tells now and then that the host's resolver does not answer.
func (s *Server) failed(err error) {
	now := time.Now().Unix()
	if last := s.lastFail.Load(); now-last >= 60 && s.lastFail.CompareAndSwap(last, now) {
		s.log.Warn("names outside the cluster are not resolved", "err", err)
	}
}

// Apply takes over a change that is whole by itself.
func (s *Server) Apply(u zone.Update) {
	s.set(u.Settings)
	s.zone.Apply(u)
	chans.Notify(s.dirty)
}

func (s *Server) set(to *zone.Settings) {
	if to == nil {
		return
	}
	if old := s.settings.Swap(to); !slices.Equal(old.Forwarded, to.Forwarded) {
		chans.Notify(s.urgent) // a restarted server must not forward for a network that became internal
	}
	chans.Notify(s.changed)
}

// admits reports whether a client is this node, or one of its containers.
func (s *Server) admits(a netip.Addr) bool {
	return s.own(a) || slices.ContainsFunc(s.settings.Load().Clients, func(p netip.Prefix) bool { return p.Contains(a) })
}

// Zone returns the zone from which the server answers.
func (s *Server) Zone() *zone.Zone { return s.zone }
