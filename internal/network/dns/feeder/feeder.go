package feeder

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/internal/network/dns/control"
	"stellar.io/stellar/internal/network/dns/zone"
	"stellar.io/stellar/ipam"
)

const (
	// retryPause is the delay between attempts to reach the server.
	retryPause = 100 * time.Millisecond
	// startAfter is how long the feeder waits for a DNS server to respond before it starts a new server.
	startAfter = 5 * time.Second
	// chunk is the maximum number of hosts per update when the whole zone is sent.
	chunk = 200
)

// ErrServerRuns is the result of FeederConfig.Start while a server's process exists. That server is starting or ending, so the
// feeder tries again soon.
var ErrServerRuns = errors.New("a DNS server is running already")

// FeederConfig configures a Feeder.
type FeederConfig struct {
	Socket   string
	Node     ipam.NodeID
	Settings zone.Settings
	// Clients returns the subnets that may query the DNS server, which are this node's own subnets. If Clients is set,
	// its result overrides Settings.Clients.
	Clients func(*ipam.State) []netip.Prefix
	// Forwarded, if set, overrides Settings.Forwarded. It is never called from within Read.
	Forwarded func() []netip.Prefix
	// Read calls its argument with a view of the replicated state; see replica.Reader.
	Read func(func(replica.View))
	// Current reports whether the node knows a leader. It is polled every second.
	Current func() bool
	// Own reports this node's endpoints. If it is nil, they are taken from the replicated state.
	Own *Announcer
	// Fetch calls ServeReport on a peer and returns the encoded report. Leave Fetch nil to disable fetching.
	Fetch   func(ctx context.Context, id ipam.NodeID, at netip.AddrPort, leaderless bool) ([]byte, error)
	Version string
	// Start, if set, starts a DNS server. If Supervised is true, the feeder first gives the service manager time to start the server.
	Start      func() error
	Supervised bool
	// Connected, if set, is called each time the feeder connects to the server, which may have restarted. It must not block.
	Connected func()
	// Changed, if set, is called when the result of Hosts may have changed. It must not block.
	Changed func()
	Logger  *slog.Logger
}

// Feeder sends the zone to this node's DNS server. It builds the zone from the replicated state, or from the saved zone if
// that is newer, and merges in the reports of this node and its peers. Create it with NewFeeder, and then call Run.
type Feeder struct {
	cfg    FeederConfig
	client *control.Client
	wake   chan struct{}

	zoneMu sync.Mutex // guards the fields up to mu; acquired before cfg.Read and mu
	loaded bool       // the server's zone has been read; see load
	saved  *savedZone // nil once the replicated state has caught up with the saved zone
	// irregular is true if a static record is stored under a non-canonical spelling of its name. Several keys may then refer to
	// the same name.
	irregular bool
	position  replica.Position // the Origin.Position last sent to the server
	fetched   []netip.Addr     // the Origin.Fetched last sent to the server
	current   bool             // the Update.Current last sent to the server
	observed  *observation     // the observation that overlay.own was built from
	overlay   overlay
	fetches   map[ipam.NodeID]*fetchState

	mu     sync.Mutex // guards the field below
	unsent changes
}

// changes tracks the parts of the zone that must be sent to the server again. It stores only keys, and the values are read
// when the update is built. The order of changes therefore does not matter, and repeated changes are coalesced.
type changes struct {
	all     bool // the whole zone
	rest    bool // machines, networks, IPv6 and placed services
	local   bool // Update.Local
	subnets map[ipam.SubnetKey]bool
	addrs   map[netip.Addr]bool
	records map[string]bool // the keys of changed static records; see ipam.State.Names
}

func newChanges() changes {
	return changes{subnets: map[ipam.SubnetKey]bool{}, addrs: map[netip.Addr]bool{}, records: map[string]bool{}}
}

func (c *changes) lease(addrs ...netip.Addr) {
	for _, a := range addrs {
		c.addrs[a] = true
	}
}

func (c *changes) none() bool {
	return !c.all && !c.rest && !c.local && len(c.subnets)+len(c.addrs)+len(c.records) == 0
}

// NewFeeder returns a Feeder. Call Run to start it.
func NewFeeder(cfg FeederConfig) *Feeder {
	return &Feeder{
		cfg: cfg, client: control.NewClient(cfg.Socket), wake: make(chan struct{}, 1), unsent: newChanges(),
		overlay: overlay{self: cfg.Node, overrides: map[netip.Addr]override{}}, fetches: map[ipam.NodeID]*fetchState{},
	}
}

// Applied notifies the feeder of changes to the replicated state. An empty list means that anything may have changed.
// Applied never blocks.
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
			case ipam.SubnetPut: // The subnet may no longer belong to its node.
				c.subnets[d.Subnet.SubnetKey] = true
				c.rest = c.rest || d.Subnet.Network == ipam.DefaultNetwork // see Machine.Overlay
			case ipam.ClusterPut:
				if name, ok := zone.RecordOfSetting(d.Setting); ok {
					c.records[name] = true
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
	change(&f.unsent)
	none := f.unsent.none()
	f.mu.Unlock()
	if !none {
		chans.Notify(f.wake)
	}
	if !none && f.cfg.Changed != nil {
		f.cfg.Changed()
	}
}

// Hosts returns the hosts in the zone. While there is no leader, they include hosts fetched directly from peers. ok is false
// until the saved zone has been loaded.
func (f *Feeder) Hosts() (all []zone.Host, ok bool) {
	f.zoneMu.Lock()
	defer f.zoneMu.Unlock()
	if f.loaded {
		f.view(func(b base) { all = f.overlay.hosts(b) })
	}
	return all, f.loaded
}

// HostsOf returns the DNS hosts for all leases in the replicated state.
func HostsOf(s *ipam.State) []zone.Host { return new(overlay).hosts(base{state: s}) }

// Run sends updates to the DNS server until ctx ends. It starts a server if none is running.
func (f *Feeder) Run(ctx context.Context) error {
	defer f.client.Close()
	var tasks sync.WaitGroup
	defer tasks.Wait()
	if f.cfg.Fetch != nil {
		tasks.Go(func() { f.runFetches(ctx) })
	}
	start := f.mayStart()
	var lastErr error
	for ctx.Err() == nil {
		status, err := f.client.Status(ctx)
		if err == nil {
			lastErr = nil
			f.replaceOld(ctx, status)
			if f.cfg.Connected != nil {
				f.cfg.Connected()
			}
			_ = f.feed(ctx) // The next Status call detects a failed server.
			start = f.mayStart()
		} else if f.cfg.Start != nil && time.Now().After(start) {
			if err = f.cfg.Start(); !errors.Is(err, ErrServerRuns) {
				start = time.Now().Add(startAfter)
				if err != nil && lastErr == nil && ctx.Err() == nil {
					lastErr = err
					f.cfg.Logger.Warn("the DNS server does not start, will retry", "err", err)
				}
			}
		}
		chans.Sleep(ctx, retryPause)
	}
	return nil
}

// mayStart returns the earliest time at which the feeder may start a missing DNS server.
func (f *Feeder) mayStart() time.Time {
	if f.cfg.Supervised {
		return time.Now().Add(startAfter)
	}
	return time.Now()
}

// feed sends the whole zone to the server, and then streams incremental updates.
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
	return f.client.Feed(ctx, func(ctx context.Context) (zone.Update, error) {
		for len(queue) == 0 {
			if err := f.load(ctx); err != nil {
				return zone.Update{}, err
			}
			if queue = f.news(); len(queue) > 0 {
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
func topologyOf(s *ipam.State, self ipam.NodeID) (networks []zone.Network, all []zone.Machine) {
	networks, all = zone.NetworksOf(s), []zone.Machine{} // In an Update, nil would mean "unchanged".
	for n := range s.Nodes() {
		if m, ok := zone.MachineOf(n); ok {
			all = append(all, withPaths(s, self, m))
		}
	}
	return networks, all
}

// replaceOld upgrades the running DNS server if its version or protocol differs from the agent's.
func (f *Feeder) replaceOld(ctx context.Context, s control.Status) {
	if s.Version == f.cfg.Version && s.Protocol == control.Protocol {
		return
	}
	f.cfg.Logger.Info("the DNS server runs another version: handing its sockets to the new version", "was", s.Version)
	if err := f.client.Succeed(ctx); err != nil {
		f.cfg.Logger.Warn("cannot upgrade the DNS server; the previous version keeps running", "err", err)
	}
}
