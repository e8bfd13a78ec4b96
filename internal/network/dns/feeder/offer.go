package feeder

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"net/netip"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/internal/enginestate/dockerstate"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
)

const (
	// offerPause is the delay that batches changes into one proposal. offerRetry is the delay after a failed proposal.
	offerPause, offerRetry = 5 * time.Millisecond, time.Second
	// offerIdle is the polling interval while the endpoints are idle. Polling slows from offerRetry to offerIdle once
	// nothing has changed for 2*offerIdle.
	offerIdle = 4 * time.Second
	// These constants limit the CPU time that Run spends on rereading the endpoints. Run sleeps after each refresh, so
	// that it is busy for about 1/refreshDivisor of the time. If Run was idle beforehand, it skips up to refreshBurst
	// of that sleep, so that a short burst of changes is not delayed.
	refreshDivisor, refreshBurst = 10, 20 * time.Millisecond
)

// AnnouncerConfig configures an Announcer.
type AnnouncerConfig struct {
	// Endpoints returns this node's subnets and all leases in them. Call Announcer.Changed when the result may have
	// changed. Endpoints is never called from within View.
	Endpoints func() ([]netip.Prefix, []directory.Lease)
	// Local, if set, lists the names of this node's containers. It returns nil while they are unknown. It is called
	// after Endpoints, so that the server never learns of a client before it knows the names that are reserved for it.
	Local   func() *zone.Local
	Node    ipam.NodeID
	View    func(func(*ipam.State))
	Propose func(ctx context.Context, first ipam.Command, more ...ipam.Command) error
	// Reported, if set, is called when the Report may have changed. It must not block.
	Reported func()
	// ReadinessChanged, if set, is called when NotReady may have a new result. It must not block.
	ReadinessChanged func()
	Logger           *slog.Logger
}

// Announcer tracks this node's endpoints, probes their readiness, and publishes their names and services in the replicated
// state. Its Report stays current even without a leader. Create it with NewAnnouncer, and then call Run.
type Announcer struct {
	cfg      AnnouncerConfig
	wake     chan struct{}
	announce chan struct{} // signalled when the replicated state may need an update
	reported chan struct{} // signalled when the report may have changed
	latest   atomic.Pointer[observation]

	refreshing sync.Mutex               // serialises refresh and guards saved; acquired before mu
	saved      map[netip.Addr]zone.Host // this node's hosts in the saved zone

	mu        sync.Mutex              // guards the fields below
	ready     map[target]bool         // the latest result for each target that has been probed
	failures  map[target]string       // why each target's latest probe has failed; empty if it has passed
	search    map[netip.Addr][]string // the search domains of each container whose resolv.conf has been read
	fallbacks map[netip.Addr]fallback
	dirty     map[netip.Addr]bool // keys of search and fallbacks that were set since the last refresh
}

// NewAnnouncer returns an Announcer. Call Run to start it.
func NewAnnouncer(cfg AnnouncerConfig) *Announcer {
	a := &Announcer{
		cfg: cfg, wake: make(chan struct{}, 1), announce: make(chan struct{}, 1), reported: make(chan struct{}, 1),
		ready: map[target]bool{}, search: map[netip.Addr][]string{}, fallbacks: map[netip.Addr]fallback{},
		failures: map[target]string{}, dirty: map[netip.Addr]bool{},
	}
	a.latest.Store(&observation{})
	return a
}

// Report returns this node's endpoints as last observed.
func (a *Announcer) Report() Report {
	o := a.latest.Load()
	r := Report{Subnets: o.subnets, Hosts: make(map[netip.Addr]zone.Host, len(o.attached))}
	for addr, e := range o.attached {
		r.Hosts[addr] = e.host
	}
	return r
}

// Observed reports whether the endpoints have been read. Until then the Report is empty.
func (a *Announcer) Observed() bool { return a.latest.Load().attached != nil }

// Unread reports whether the endpoint at addr is attached, but its container's labels have not been read yet. The Report may
// lack some names of such an endpoint.
func (a *Announcer) Unread(addr netip.Addr) bool {
	e := a.latest.Load().attached[addr]
	return e != nil && !e.Known
}

// Applied notifies the announcer of changes to the replicated state. It never blocks.
func (a *Announcer) Applied(deltas []ipam.Delta) {
	if len(deltas) == 0 {
		a.Changed()
		chans.Notify(a.announce)
	}
	for _, d := range deltas {
		switch d := d.(type) {
		case ipam.LeasePut:
			if d.Lease.Node == a.cfg.Node {
				chans.Notify(a.announce)
			}
		case ipam.ServicePut: // the endpoint may have changed again since the proposal
			if (Report{Subnets: a.latest.Load().subnets}).covers(d.Addr) {
				chans.Notify(a.announce)
			}
		}
	}
}

// Changed asks Run to read the endpoints again. It never blocks.
func (a *Announcer) Changed() { chans.Notify(a.wake) }

// Run watches, probes and publishes the endpoints until ctx ends.
func (a *Announcer) Run(ctx context.Context) error {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	tasks.Go(func() { a.replicate(ctx) })
	probes := newProber(a.setReady)
	defer probes.wait()
	var next time.Time // the earliest time of the next refresh
	var last *observation
	var lastChange time.Time
	for ctx.Err() == nil {
		began := time.Now()
		o := a.refresh(false)
		probes.update(ctx, o.targets)
		a.pruneResults(o.targets)
		if oldest := began.Add(-refreshBurst); next.Before(oldest) {
			next = oldest
		}
		took := time.Since(began)
		next = next.Add(took + min((refreshDivisor-1)*took, probeSoon))
		if pause := time.Until(next); pause > 0 {
			chans.Sleep(ctx, pause)
		}
		interval := offerRetry
		if o != last {
			last, lastChange = o, began
		} else if began.Sub(lastChange) > 2*offerIdle {
			interval = offerIdle
		}
		select {
		case <-ctx.Done():
		case <-a.wake:
		case <-chans.NextTick(interval):
		}
	}
	return nil
}

// resume loads this node's hosts from the saved zone, and rebuilds the report.
func (a *Announcer) resume(hosts map[netip.Addr]zone.Host) {
	a.refreshing.Lock()
	a.saved = map[netip.Addr]zone.Host{}
	for addr, h := range hosts {
		if h.Node == a.cfg.Node {
			a.saved[addr] = h
		}
	}
	a.refreshing.Unlock()
	a.refresh(true)
	a.Changed()
}

// refresh reads this node's endpoints, computes their DNS entries and services, and stores this snapshot in a.latest.
// It reuses the previous results for unchanged endpoints, unless force is true. It returns the snapshot.
func (a *Announcer) refresh(force bool) *observation {
	a.refreshing.Lock()
	defer a.refreshing.Unlock()
	subnets, endpoints := a.cfg.Endpoints()
	last := a.latest.Load()
	local := a.readLocal(last.local)
	a.mu.Lock()
	if !force && len(a.dirty) == 0 && local == last.local && last.isCurrent(subnets, endpoints, a.ready) {
		a.mu.Unlock()
		return last
	}
	ready, search, fallbacks, dirty := maps.Clone(a.ready), maps.Clone(a.search), maps.Clone(a.fallbacks), a.dirty
	a.dirty = map[netip.Addr]bool{}
	a.mu.Unlock()
	o := &observation{
		subnets: subnets, attached: make(map[netip.Addr]*offer, len(endpoints)),
		offers: make([]*offer, 0, len(endpoints)), targets: map[target]probeSpec{}, ready: ready, unattached: map[netip.Addr]*offer{},
		local: local,
	}
	several := siblings(endpoints, a.saved)
	a.cfg.View(func(s *ipam.State) {
		for i := range endpoints {
			e := &endpoints[i]
			next, all := last.attached[e.Addr], several[containerOf(e.Owner)]
			if force || next == nil || !next.validFor(e, all, ready, dirty) {
				next = &offer{Lease: *e, siblings: all}
				next.host, next.service = a.describe(s, *e)
				next.probeSuspended = next.lacksProbePath()
				next.applyProbe(ready)
				next.host = a.withView(next.host, *e, all, search)
				next.host = a.withFallback(next.host, *e, all, fallbacks)
				next.host.Plain = !e.Attached && isPlain(next.host, *e)
			}
			o.add(next)
		}
	})
	a.latest.Store(o)
	chans.Notify(a.reported)
	chans.Notify(a.announce)
	if a.cfg.Reported != nil {
		a.cfg.Reported()
	}
	if a.cfg.ReadinessChanged != nil && !o.hasReadinessOf(last) {
		a.cfg.ReadinessChanged()
	}
	return o
}

// readLocal returns the names of this node's containers. It returns last itself if they are unchanged or unknown.
func (a *Announcer) readLocal(last *zone.Local) *zone.Local {
	if a.cfg.Local == nil {
		return last
	}
	if local := a.cfg.Local(); local != nil && !reflect.DeepEqual(local, last) {
		return local
	}
	return last
}

// Local returns the names of this node's containers as last observed, or nil while they are unknown.
func (a *Announcer) Local() *zone.Local { return a.latest.Load().local }

// describe returns an endpoint's host and service, before probe results are applied. If the labels or the readiness are not
// known yet, it uses the previous values from the saved zone or the replicated state. The caller holds a.refreshing.
func (a *Announcer) describe(s *ipam.State, e directory.Lease) (zone.Host, ipam.Service) {
	l := ipam.Lease{Addr: e.Addr, Owner: e.Owner, Node: a.cfg.Node, Hostname: e.Hostname, Subnet: ipam.SubnetKey{Network: e.Network}}
	before := func() (h zone.Host, service ipam.Service) {
		var names ipam.LeaseNames
		if stored, ok := s.Lease(e.Addr); ok && stored.Owner == e.Owner {
			service, names = s.Service(stored), s.LeaseNames(stored)
		}
		h, _ = zone.NewHost(l, service, names)
		if saved, ok := a.saved[e.Addr]; ok && saved.Owner == h.Owner {
			h = saved
		}
		return h, service
	}
	if !e.Known {
		return before()
	}
	var service ipam.Service
	if e.Service != "" || e.Port != 0 {
		if name := cmp.Or(e.Service, zone.NameOf(cmp.Or(e.Names.Primary, e.Hostname), e.Owner.ID)); name != "" {
			service = ipam.Service{Name: name, Port: e.Port, Ready: true}
		}
	}
	if service.Port != 0 {
		was, _ := before()
		wasReady := was.Port == e.Port && !was.Unready
		service.Ready = wasReady || probeHidesNoName(&e)
	} else if service.Name != "" && e.Health != dockerstate.Healthy {
		was, _ := before()
		service.Ready = e.Health == dockerstate.HealthUnknown && len(was.Services) > 0 && !was.Unready
	}
	h, _ := zone.NewHost(l, service, NamesOf(e))
	return h, service
}
