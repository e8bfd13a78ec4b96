package dns

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/ipam"
)

const (
	// offerPause collects changes for one proposal; offerRetry is when what did not succeed is
	// tried again.
	offerPause, offerRetry = 5 * time.Millisecond, time.Second
	// Refreshes take at most one part in refreshShare of the time. Unused time counts for
	// refreshBurst, so that the few changes of one container do not wait.
	refreshShare, refreshBurst = 10, 20 * time.Millisecond
)

// Endpoint is a lease of this node, replicated or not, and what its container asks for.
type Endpoint struct {
	Owner    ipam.Owner
	Addr     netip.Addr
	Network  string
	Hostname string
	Attached bool
	// Unusable: the endpoint is rejected, has failed, or was taken down by its CNI client. It
	// keeps its lease, and an interface that it already has.
	Unusable   bool
	Multihomed bool // its container asks for other networks too
	// Known says that the agent has read the container's labels. Until then the fields below
	// are not set, and the endpoint keeps the names and the service that it had.
	Known   bool
	Names   ipam.LeaseNames
	Service string // "": its own name alone is answered while it is ready
	Port    uint16 // ready while it takes connections there; 0: always
	// Position orders the endpoints of one container: 0 for its first network.
	Position  int
	Links     string // NAME:ALIAS, joined by commas
	Resolvers string // addresses, joined by commas
}

// AnnouncerConfig is what an Announcer needs.
type AnnouncerConfig struct {
	// Endpoints returns the subnets of this node with all their leases, and a channel that
	// closes when the labels may change. It is not called inside View.
	Endpoints func() ([]netip.Prefix, []Endpoint, <-chan struct{})
	Node      ipam.NodeID
	View      func(func(*ipam.State))
	Propose   func(ctx context.Context, first ipam.Command, more ...ipam.Command) error
	Logger    *slog.Logger
}

// Announcer keeps the Report of this node's endpoints, probes their readiness, and keeps their
// names and services in the replicated state. The report needs no leader. Make it with
// NewAnnouncer, run it with Run.
type Announcer struct {
	cfg      AnnouncerConfig
	wake     chan struct{}
	announce chan struct{} // filled when the state may lack something
	reported chan struct{} // filled when the report may have changed
	latest   atomic.Pointer[observation]

	refreshing sync.Mutex          // serialises refresh, and guards the block; taken before mu
	saved      map[netip.Addr]Host // this node's hosts in the saved zone
	described  map[netip.Addr]*description

	mu            sync.Mutex              // guards what follows
	ready         map[target]bool         // lacks what has not been probed yet
	search        map[netip.Addr][]string // lacks containers whose resolv.conf has not been read yet
	fallbacks     map[netip.Addr]fallback
	searchChanged bool // search or fallbacks, since the last refresh
}

// observation is the node's endpoints at one moment. It is not changed.
type observation struct {
	subnets []netip.Prefix
	hosts   map[netip.Addr]*Host // of the attached endpoints
	offers  []*offer
	stopped StoppedServices
	pending map[netip.Addr]bool // the leases without an interface; true: see isPlain
	targets map[target]bool     // true: attached, and so to be probed
	ready   map[target]bool     // the probes' results
}

// follows reports whether the observation is the one that these facts lead to. Of an endpoint
// whose labels are not known, that depends on the state.
func (o *observation) follows(subnets []netip.Prefix, endpoints []Endpoint, ready map[target]bool) bool {
	return slices.Equal(o.subnets, subnets) && maps.Equal(o.ready, ready) &&
		slices.EqualFunc(o.offers, endpoints, func(was *offer, e Endpoint) bool { return was.Endpoint == e && (e.Known || !e.Attached) })
}

// offer is an endpoint with its host, and the service that the state should have for it.
// Observations share those that have not changed.
type offer struct {
	Endpoint
	host    Host
	service ipam.Service
}

// description is the result of describe for an endpoint whose labels are known.
type description struct {
	endpoint Endpoint
	host     Host
	service  ipam.Service
	offer    *offer // the last one that was made of it
}

// NewAnnouncer returns an announcer that does nothing yet.
func NewAnnouncer(cfg AnnouncerConfig) *Announcer {
	a := &Announcer{
		cfg: cfg, wake: make(chan struct{}, 1), announce: make(chan struct{}, 1), reported: make(chan struct{}, 1),
		ready: map[target]bool{}, search: map[netip.Addr][]string{}, fallbacks: map[netip.Addr]fallback{},
		described: map[netip.Addr]*description{},
	}
	a.latest.Store(&observation{})
	return a
}

// Report returns this node's endpoints as last observed.
func (a *Announcer) Report() Report {
	o := a.latest.Load()
	r := Report{Subnets: o.subnets, Hosts: make(map[netip.Addr]Host, len(o.hosts))}
	for addr, h := range o.hosts {
		r.Hosts[addr] = *h
	}
	return r
}

// Applied hears what has changed in the state. It never blocks.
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

// Changed has the endpoints read again. It never blocks.
func (a *Announcer) Changed() { chans.Notify(a.wake) }

// Run works until ctx ends.
func (a *Announcer) Run(ctx context.Context) error {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	tasks.Go(func() { a.replicate(ctx) })
	probes := map[target]context.CancelFunc{}
	var next time.Time // the earliest time of the next refresh
	for ctx.Err() == nil {
		began := time.Now()
		o, changed := a.refresh(false)
		for t, attached := range o.targets {
			if attached && probes[t] == nil {
				probing, stop := context.WithCancel(ctx)
				probes[t] = stop
				tasks.Go(func() { a.probe(probing, t) })
			}
		}
		a.endProbes(probes, o.targets)
		if oldest := began.Add(-refreshBurst); next.Before(oldest) {
			next = oldest
		}
		took := time.Since(began)
		next = next.Add(took + min((refreshShare-1)*took, probeSoon))
		if pause := time.Until(next); pause > 0 {
			chans.Sleep(ctx, pause)
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-a.wake:
		case <-chans.NextTick(offerRetry):
		}
	}
	return nil
}

// endProbes ends the probes of what is gone or detached. A detached container is not ready, and
// stays so until a probe of its next task succeeds.
func (a *Announcer) endProbes(probes map[target]context.CancelFunc, targets map[target]bool) {
	for t, stop := range probes {
		if !targets[t] {
			stop()
			delete(probes, t)
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.ready, func(t target, _ bool) bool { _, there := targets[t]; return !there })
	for t, attached := range targets {
		if !attached {
			a.ready[t] = false
		}
	}
}

// resume takes this node's hosts from the saved zone, and makes the report from them.
func (a *Announcer) resume(hosts map[netip.Addr]Host) {
	a.refreshing.Lock()
	a.saved = map[netip.Addr]Host{}
	for addr, h := range hosts {
		if h.Node == a.cfg.Node {
			a.saved[addr] = h
		}
	}
	a.refreshing.Unlock()
	a.refresh(true)
	a.Changed()
}

// refresh observes the endpoints and publishes the result.
func (a *Announcer) refresh(force bool) (*observation, <-chan struct{}) {
	a.refreshing.Lock()
	defer a.refreshing.Unlock()
	subnets, endpoints, changed := a.cfg.Endpoints()
	a.mu.Lock()
	ready, search, fallbacks := maps.Clone(a.ready), maps.Clone(a.search), maps.Clone(a.fallbacks)
	force, a.searchChanged = force || a.searchChanged, false
	a.mu.Unlock()
	if o := a.latest.Load(); !force && o.follows(subnets, endpoints, ready) {
		return o, changed
	}
	o := &observation{
		subnets: subnets, hosts: make(map[netip.Addr]*Host, len(endpoints)),
		offers: make([]*offer, 0, len(endpoints)), targets: map[target]bool{}, ready: ready, stopped: StoppedServices{},
		pending: map[netip.Addr]bool{},
	}
	several := siblings(endpoints, a.saved)
	a.cfg.View(func(s *ipam.State) {
		for _, e := range endpoints {
			h, service := a.describeCached(s, e, ready)
			if h.Port != 0 {
				t := target{e.Owner, netip.AddrPortFrom(e.Addr, h.Port)}
				o.targets[t] = e.Attached
				if is, probed := ready[t]; probed || !e.Attached {
					h.Unready = !is || !e.Attached
				}
				if service.Port == h.Port {
					service.Ready = !h.Unready
				}
			}
			all := several[containerOf(e.Owner)]
			h = a.withView(h, e, all, search)
			h.FallbackNames = a.fallbackNames(h, e, all, fallbacks)
			next := a.offerOf(e, h, service)
			if e.Attached {
				o.hosts[e.Addr] = &next.host
			} else {
				o.stopped.add(h)
				o.pending[e.Addr] = isPlain(h, e)
			}
			o.offers = append(o.offers, next)
		}
	})
	a.latest.Store(o)
	chans.Notify(a.reported)
	chans.Notify(a.announce)
	maps.DeleteFunc(a.described, func(addr netip.Addr, _ *description) bool { return o.hosts[addr] == nil })
	return o, changed
}

// describeCached is describe, and reuses the last result for an unchanged endpoint. The readiness
// is all that can be out of date in that, so it needs a probe's result. The caller holds refreshing.
func (a *Announcer) describeCached(s *ipam.State, e Endpoint, ready map[target]bool) (Host, ipam.Service) {
	if d := a.described[e.Addr]; d != nil && d.endpoint == e {
		if _, probed := ready[target{e.Owner, netip.AddrPortFrom(e.Addr, d.host.Port)}]; probed || e.Port == 0 {
			return d.host, d.service
		}
	}
	h, service := a.describe(s, e)
	if e.Known && e.Attached {
		a.described[e.Addr] = &description{endpoint: e, host: h, service: service}
	}
	return h, service
}

// offerOf returns an offer, the endpoint's last one if that is the same. The caller holds refreshing.
func (a *Announcer) offerOf(e Endpoint, h Host, service ipam.Service) *offer {
	d := a.described[e.Addr]
	if d == nil {
		return &offer{e, h, service}
	}
	if last := d.offer; last == nil || last.Endpoint != e || last.service != service || !last.host.equal(h) {
		d.offer = &offer{e, h, service}
	}
	return d.offer
}

// describe returns an endpoint's host and service before any probe. What is not known yet, the
// labels or the readiness, stays as the saved zone or else the state has it. The caller holds
// refreshing.
func (a *Announcer) describe(s *ipam.State, e Endpoint) (Host, ipam.Service) {
	l := ipam.Lease{Addr: e.Addr, Owner: e.Owner, Node: a.cfg.Node, Hostname: e.Hostname, Subnet: ipam.SubnetKey{Network: e.Network}}
	before := func() (h Host, service ipam.Service) {
		var names ipam.LeaseNames
		if stored, ok := s.Lease(e.Addr); ok && stored.Owner == e.Owner {
			service, names = s.Service(stored), s.LeaseNames(stored)
		}
		h, _ = NewHost(l, service, names)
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
		if name := cmp.Or(e.Service, nameOf(cmp.Or(e.Names.Primary, e.Hostname), e.Owner.ID)); name != "" {
			service = ipam.Service{Name: name, Port: e.Port, Ready: true}
		}
	}
	if service.Port != 0 {
		was, _ := before()
		service.Ready = was.Port == e.Port && !was.Unready
	}
	h, _ := NewHost(l, service, e.Names)
	return h, service
}
