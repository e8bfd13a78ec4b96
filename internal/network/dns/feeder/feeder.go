package feeder

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/internal/network/dns/control"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
)

const (
	// retryPause is between two attempts to reach the server.
	retryPause = 100 * time.Millisecond
	// startAfter is how long a server may take to answer before another one is started.
	startAfter = 5 * time.Second
	// chunk is how many hosts one update has when all are told.
	chunk = 200
)

// FeederConfig is what a Feeder needs.
type FeederConfig struct {
	Socket   string
	Node     ipam.NodeID
	Settings zone.Settings
	// Clients are the node's subnets by the state, in place of Settings.Clients; nil: those.
	Clients func(*ipam.State) []netip.Prefix
	// Forwarded returns Settings.Forwarded; nil: the configured ones. It is not called inside Read.
	Forwarded func() []netip.Prefix
	// Read shows the replicated state, as replica.Reader.
	Read func(func(replica.View))
	// Current reports whether the node knows a leader. It is asked every second.
	Current func() bool
	// Own reports this node's endpoints; nil: the state alone does.
	Own *Announcer
	// Fetch returns a peer's answer from ServeReport; nil: no peer is asked.
	Fetch   func(ctx context.Context, id ipam.NodeID, at netip.AddrPort, leaderless bool) ([]byte, error)
	Version string
	// Start starts a server; nil: somebody else does. Supervised: it is tried only after
	// the machine's service manager had its time.
	Start      func() error
	Supervised bool
	// Connected is called before each feed, which may go to a server that knows nothing. It must not block. Nil: not called.
	Connected func()
	// Changed is called when the result of Hosts may have changed. It must not block. Nil: not called.
	Changed func()
	Logger  *slog.Logger
}

// Feeder tells the server of this node the zone: the replicated state, or the saved zone while
// that is newer, overlaid with what this node and its peers report. Make it with NewFeeder, run it
// with Run.
type Feeder struct {
	cfg    FeederConfig
	client *control.Client
	wake   chan struct{}

	zoneMu sync.Mutex // guards the block; taken before Read and mu
	loaded bool       // the server's zone has been read; see load
	saved  *savedZone // nil once the state is at least as new
	// irregular: a record's key in the state differs from its name, so a name may have several.
	irregular bool
	position  replica.Position // of the base, as told last
	fetched   []netip.Addr     // as told last
	current   bool             // as told last
	observed  *observation     // from which overlay.own is
	overlay   overlay
	fetches   map[ipam.NodeID]*fetchState

	mu     sync.Mutex // guards what follows
	untold changes
}

// changes are what the server has not been told. Only their places are kept: the state says
// what is there now, so their order does not matter, and several of one address are one.
type changes struct {
	all     bool                // everything
	rest    bool                // machines, networks, IPv6 and placed services
	stopped bool                // Update.Stopped
	plain   map[netip.Addr]bool // Update.Plain
	subnets map[ipam.SubnetKey]struct{}
	addrs   map[netip.Addr]struct{}
	records map[string]struct{} // keys, as of ipam.State.Names
}

func (c *changes) lease(addrs ...netip.Addr) {
	for _, a := range addrs {
		if c.addrs == nil {
			c.addrs = map[netip.Addr]struct{}{}
		}
		c.addrs[a] = struct{}{}
	}
}

func (c *changes) subnet(k ipam.SubnetKey) {
	if c.subnets == nil {
		c.subnets = map[ipam.SubnetKey]struct{}{}
	}
	c.subnets[k] = struct{}{}
}

func (c *changes) record(key string) {
	if c.records == nil {
		c.records = map[string]struct{}{}
	}
	c.records[key] = struct{}{}
}

func (c *changes) none() bool {
	return !c.all && !c.rest && !c.stopped && len(c.subnets)+len(c.addrs)+len(c.plain)+len(c.records) == 0
}

// NewFeeder returns a feeder that does nothing yet.
func NewFeeder(cfg FeederConfig) *Feeder {
	return &Feeder{
		cfg: cfg, client: control.NewClient(cfg.Socket), wake: make(chan struct{}, 1),
		overlay: overlay{self: cfg.Node, overrides: map[netip.Addr]override{}}, fetches: map[ipam.NodeID]*fetchState{},
	}
}

// Applied hears what has changed in the state; without deltas all may have. It never blocks.
func (f *Feeder) Applied(deltas []ipam.Delta) {
	f.note(func(c *changes) {
		c.all = c.all || len(deltas) == 0
		for _, d := range deltas {
			switch d := d.(type) {
			case ipam.LeasePut:
				c.lease(d.Lease.Addr)
			case ipam.LeaseRemoved:
				c.lease(d.Lease.Addr)
			case ipam.ServicePut:
				c.lease(d.Addr)
			case ipam.SubnetPut: // it may have lost its node
				c.subnet(d.Subnet.SubnetKey)
				c.rest = c.rest || d.Subnet.Network == ipam.DefaultNetwork // see Machine.Overlay
			case ipam.ClusterPut:
				if key, ok := strings.CutPrefix(d.Setting, ipam.SettingName); ok {
					c.record(key)
				} else {
					c.rest = true
				}
			case ipam.NodePut, ipam.NetworkPut, ipam.NetworkRemoved:
				c.rest = true
			}
		}
	})
}

// note records changes and wakes the feed.
func (f *Feeder) note(change func(*changes)) {
	f.mu.Lock()
	change(&f.untold)
	none := f.untold.none()
	f.mu.Unlock()
	if !none {
		chans.Notify(f.wake)
	}
	if !none && f.cfg.Changed != nil {
		f.cfg.Changed()
	}
}

// Hosts returns the hosts of the zone, which without a leader include what the peers report. ok is false until the
// saved zone is loaded.
func (f *Feeder) Hosts() (all []zone.Host, ok bool) {
	f.zoneMu.Lock()
	defer f.zoneMu.Unlock()
	if f.loaded {
		f.view(func(b base) { all = f.overlay.hosts(b) })
	}
	return all, f.loaded
}

// HostsOf returns the hosts of a state.
func HostsOf(s *ipam.State) []zone.Host { return new(overlay).hosts(base{state: s}) }

// Run feeds the server until ctx ends, and has one started when there is none.
func (f *Feeder) Run(ctx context.Context) error {
	defer f.client.Close()
	var tasks sync.WaitGroup
	defer tasks.Wait()
	if f.cfg.Fetch != nil {
		tasks.Go(func() { f.runFetches(ctx) })
	}
	start := f.mayStart()
	var told error
	for ctx.Err() == nil {
		status, err := f.client.Status(ctx)
		if err == nil {
			told = nil
			f.replaceOld(ctx, status)
			if f.cfg.Connected != nil {
				f.cfg.Connected()
			}
			_ = f.feed(ctx) // why it ended shows in the next status
			start = f.mayStart()
		} else if f.cfg.Start != nil && time.Now().After(start) {
			start = time.Now().Add(startAfter)
			if err = f.cfg.Start(); err != nil && told == nil && ctx.Err() == nil {
				told = err
				f.cfg.Logger.Warn("the DNS server does not start, will retry", "err", err)
			}
		}
		chans.Sleep(ctx, retryPause)
	}
	return nil
}

// mayStart says from when on a server that is missing now is started.
func (f *Feeder) mayStart() time.Time {
	if f.cfg.Supervised {
		return time.Now().Add(startAfter)
	}
	return time.Now()
}

// feed tells everything, and then what changes.
func (f *Feeder) feed(ctx context.Context) error {
	if err := f.load(ctx); err != nil {
		return err
	}
	f.note(func(c *changes) { c.all = true })
	var reported <-chan struct{}
	if f.cfg.Own != nil {
		reported = f.cfg.Own.reported
	}
	var queue []zone.Update
	return f.client.Feed(ctx, func(ctx context.Context, protocol int) (zone.Update, error) {
		for len(queue) == 0 {
			if err := f.load(ctx); err != nil {
				return zone.Update{}, err
			}
			if queue = f.news(protocol); len(queue) > 0 {
				break
			}
			select {
			case <-ctx.Done():
				return zone.Update{}, ctx.Err()
			case <-f.wake:
			case <-reported:
			case <-chans.NextTick(time.Second):
			}
		}
		u := queue[0]
		queue = queue[1:]
		return u, nil
	})
}

// topologyOf returns the networks and the machines.
func topologyOf(s *ipam.State) (networks []zone.Network, all []zone.Machine) {
	networks, all = []zone.Network{}, []zone.Machine{} // none is an answer, too
	if c, ok := s.Cluster(); ok {
		sees := map[string][]string{}
		for g := range s.Grants() { // sorted by From and To
			sees[g.From] = append(sees[g.From], g.To)
		}
		for _, n := range c.Networks {
			granted := slices.Compact(sees[n.Name])
			for _, p := range n.Prefixes() {
				networks = append(networks, zone.Network{Name: n.Name, Prefix: p, Sees: granted})
			}
		}
	}
	for n := range s.Nodes() {
		if m, ok := zone.MachineOf(n); ok {
			all = append(all, withPaths(s, m))
		}
	}
	return networks, all
}

// replaceOld has a server of another version make room for one of this.
func (f *Feeder) replaceOld(ctx context.Context, s control.Status) {
	if s.Version == f.cfg.Version && s.Protocol == control.Protocol {
		return
	}
	f.cfg.Logger.Info("the DNS server runs another version: handing its sockets to the new version", "was", s.Version)
	if err := f.client.Succeed(ctx); err != nil {
		f.cfg.Logger.Warn("cannot upgrade the DNS server; the previous version keeps running", "err", err)
	}
}
