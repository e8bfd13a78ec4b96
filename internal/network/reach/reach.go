// Package reach keeps the ways between this node and the others. It says what this node is
// to them: on which link it is, by which key and port its tunnel answers. From what all say
// it makes the peers of the tunnel; the routes follow from the same (routes.PeersOf). lan.go
// describes how a node finds and leaves its LAN.
package reach

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/routes"
	"stellar.io/stellar/routes/tunnel"
)

// KeyFile is inside the data directory.
const KeyFile = "wireguard.key"

// Cluster is what this package needs of the membership.
type Cluster interface {
	View(func(*ipam.State))
	replica.Reader
	Propose(ctx context.Context, c ipam.Command, more ...ipam.Command) error
	// DialLink fails unless the certificate of m answers at exactly this address.
	DialLink(ctx context.Context, m ipam.Node, at netip.Addr) error
	// ProveLink has m do its part of a proof; see peerapi.Client. The call tries the address at,
	// and any other route to m.
	ProveLink(ctx context.Context, m ipam.Node, at netip.Addr, nonce [16]byte) (heard int, err error)
	// AskDialBack asks m to dial this node, and reports whether m has reached it. An error means that the result is unknown.
	AskDialBack(ctx context.Context, m ipam.Node) (reached bool, err error)
	// RoutesTo asks the member id, at an address, for its routes to the node with the given name.
	RoutesTo(ctx context.Context, id ipam.NodeID, at netip.AddrPort, name string) ([]api.Route, error)
}

// Config says for which node the ways are kept. It is not changed after New.
type Config struct {
	Self   ipam.NodeID
	Subnet netip.Prefix
	Source netip.Addr // of the subnet: the host's own in it
	Link   netip.Addr // this host's, by which others reach it on their link
	Hidden bool       // the others cannot call it
	Router netip.Addr // that its configuration names; zero: none
	File   string     // see PathsFile
	Tunnel tunnel.Config
	Logger *slog.Logger
	// Monitored returns the peer monitor's snapshot without blocking; nil: there is none.
	Monitored func() monitor.Snapshot
	// Candidates returns more addresses at which a node's tunnel may answer, best first; nil: none.
	Candidates func(ipam.NodeID) []netip.Addr
	// IPv6 returns how far the host has IPv6, without blocking; nil: it is off.
	IPv6 func() IPv6
	// Unavailable returns the networks that get no routes on this node, without blocking; nil: there are none.
	Unavailable func() []netip.Prefix
	// Outside returns tunnel.Peer.Outside for the node whose subnet has the address, without blocking; nil: there are none.
	Outside func() (netip.Addr, []netip.Prefix)
}

// unavailable returns a condition that holds for the prefixes in Unavailable.
func (c Config) unavailable() func(netip.Prefix) bool {
	var networks []netip.Prefix
	if c.Unavailable != nil {
		networks = c.Unavailable()
	}
	return func(p netip.Prefix) bool { return slices.ContainsFunc(networks, p.Overlaps) }
}

// Ways are this node's. Make them with New, run them with Run.
type Ways struct {
	cfg     Config
	log     *slog.Logger
	cluster Cluster
	device  *tunnel.Device // nil: the host has no WireGuard
	lack    error          // why

	answered   chan answered // from Answer to keepPublished
	tunnelWake chan struct{} // capacity 1: a tunnel begins or ceases to answer
	republish  chan struct{} // capacity 1: see Republish

	unreached atomic.Pointer[ipam.LANs] // the result of keepDialBacks; nil before its first round

	deadline              *time.Timer   // fires when Advance may have another result
	saveWake, confirmWake chan struct{} // capacity 1
	enforceMu             sync.Mutex    // serializes Enforce

	mu         sync.Mutex // guards what follows, by the other node's name; taken before Cluster.View
	applied    applied
	unsaved    bool  // applied differs from its file
	saveErr    error // of the last save
	enforceErr error // of the last Enforce
	probing    int   // calls of Probe that run
	// dropped: the switch between the two drops packets of containers.
	dropped map[string]bool
	// router is what is wrong with the infrastructure router.
	router []cause.Finding
	// unknown is why the others do not know this node's key; nil: they do.
	unknown error
}

// New opens this node's tunnel. A host that has no WireGuard goes on without: it reaches
// the nodes on its own link.
func New(cfg Config, c Cluster) (*Ways, error) {
	w := &Ways{
		cfg: cfg, log: cfg.Logger, cluster: c, dropped: map[string]bool{},
		answered: make(chan answered, maxMembers), tunnelWake: make(chan struct{}, 1), republish: make(chan struct{}, 1),
		deadline: time.NewTimer(0), saveWake: make(chan struct{}, 1), confirmWake: make(chan struct{}, 1),
	}
	var err error
	if w.applied, err = loadApplied(cfg.File); err != nil {
		w.log.Warn("cannot read the applied paths: encrypting all traffic until a leader answers", "err", err)
	}
	if w.device, err = tunnel.Open(cfg.Tunnel, w.peers); err != nil {
		w.lack = err
		if !errors.Is(err, tunnel.ErrUnsupported) {
			w.log.Warn("no tunnel to nodes on other links", "err", err)
		}
		w.device = nil
	}
	return w, nil
}

// Close is for Ways that do not run any more; the tunnel goes on.
func (w *Ways) Close() error {
	if w.device == nil {
		return nil
	}
	return w.device.Close()
}

// Device is the name of the tunnel's interface, "" without one.
func (w *Ways) Device() string {
	if w.device == nil {
		return ""
	}
	return w.cfg.Tunnel.Name
}

// Contacts tells how the tunnel's peers stand.
func (w *Ways) Contacts() []tunnel.Contact {
	if w.device == nil {
		return nil
	}
	return w.device.Contacts()
}

// Look tells how the tunnel's peers stand now; Contacts may be some seconds old.
func (w *Ways) Look() ([]tunnel.Contact, error) {
	if w.device == nil {
		return nil, nil
	}
	return w.device.Look()
}

// AdmitsOutside is tunnel.Device.AdmitsOutside.
func (w *Ways) AdmitsOutside() bool { return w.device != nil && w.device.AdmitsOutside() }

// Rehandshake reports that a probe of the named node by the tunnel went unanswered; see
// tunnel.Device.Rehandshake.
func (w *Ways) Rehandshake(node string) {
	if w.device != nil {
		w.device.Rehandshake(node)
	}
}

// Run keeps the tunnel's peers and what the others know of this node until ctx ends. moved
// is called when the routes may have to change.
func (w *Ways) Run(ctx context.Context, moved func()) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return w.keepRouter(ctx) })
	g.Go(func() error { return w.keepSaved(ctx) })
	g.Go(func() error { return w.keepConfirming(ctx, moved) })
	g.Go(func() error {
		for chans.Wait(ctx, w.deadline.C) {
			moved()
		}
		return nil
	})
	if w.device != nil {
		g.Go(func() error { return w.device.Run(ctx, func() { moved(); chans.Notify(w.tunnelWake) }) })
		g.Go(func() error { return w.keepPublished(ctx) })
		g.Go(func() error { return w.keepDialBacks(ctx) })
		g.Go(func() error { return w.measure(ctx, moved) })
	}
	return g.Wait()
}

// Changed is to be called when members or what they say of themselves have changed.
func (w *Ways) Changed() {
	if w.device != nil {
		w.device.Changed()
	}
}

// Republish is to be called when the result of Config.IPv6 has changed.
func (w *Ways) Republish() { chans.Notify(w.republish) }

// peers says whom the tunnel is to know: every member that has a key, so that a way can
// change without a gap.
func (w *Ways) peers() (out []tunnel.Peer, complete bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cluster.Read(func(v replica.View) {
		policy, _ := w.applied.policy(v)
		policy.IPv6 = w.ipv6().Prefix
		out, complete = policy.TunnelPeers(v.State, w.cfg.Self), v.CaughtUp
	})
	w.addCandidates(out)
	var listener netip.Addr
	var outside []netip.Prefix
	if w.cfg.Outside != nil {
		listener, outside = w.cfg.Outside()
	}
	for i := range out {
		if slices.ContainsFunc(out[i].Subnets, func(s netip.Prefix) bool { return s.Contains(listener) }) {
			out[i].Outside = outside
		}
		p, isNode := w.applied.Peers[out[i].Node]
		probed := w.probing > 0 && isNode && len(out[i].At) > 0
		out[i].Used = out[i].Used || probed || p.Path == routes.Tunnel
	}
	return out, complete
}

// aliveNodes returns by name the members of s that have a WireGuard session. It goes by their keys:
// Contacts has only the names of the tunnel's last round, when the replica may have been empty.
func (w *Ways) aliveNodes(s *ipam.State, now time.Time) map[string]bool {
	if w.device == nil {
		return nil
	}
	alive := map[string]bool{}
	for m := range s.Nodes() {
		if f, _ := s.Facts(m.ID); !m.Removed && w.device.Alive(f.Key, now) {
			alive[m.Name] = true
		}
	}
	return alive
}

// Advance steps each peer's path, and sets all fields of to that follow from the state or the tunnel.
// While a path changes, a peer has the path in use rather than the wanted one; see peerPath.
func (w *Ways) Advance(to *routes.Wants) {
	to.IPv6 = w.ipv6().Prefix
	w.mu.Lock()
	defer w.mu.Unlock()
	now, changed := time.Now(), false
	var relay ipam.Node
	var alive map[string]bool
	w.cluster.Read(func(v replica.View) {
		s := v.State
		_, to.Reclaim = s.Generation()
		to.Complete = v.CaughtUp
		to.Others, to.Own = routes.OtherNetworks(s, w.cfg.Self)
		alive = w.aliveNodes(s, now)
		changed = w.applied.update(to, s, w.cfg, alive, now)
		relay, _ = s.Node(ipam.NodeID(s.Setting(ipam.SettingRelay)))
	})
	if next := w.applied.nextDeadline(now); !next.IsZero() {
		w.deadline.Reset(next.Sub(now))
	}
	if changed {
		w.unsaved = true
		chans.Notify(w.saveWake)
		w.Changed()
	}
	if w.applied.startsWaiting() {
		chans.Notify(w.confirmWake)
	}
	if w.device == nil {
		return
	}
	to.Tunnel = routes.TunnelEnd{Device: w.cfg.Tunnel.Name, Index: w.device.Index(), Source: w.cfg.Source, MTU: w.device.MTU()}
	ipv6 := ipv6Paths{relay: relay.Name, applied: w.applied.Peers, alive: alive}
	for i := range to.Peers {
		p := &to.Peers[i]
		if p.Client {
			continue
		}
		p.IPv6 = ipv6.measured(*p)
		if p.MTU = w.applied.Peers[p.Node].MTU; p.Path.Plain() || p.Why == whyPeerPending {
			continue
		}
		if p.Path == routes.Tunnel && w.dropped[p.Node] {
			p.Why = "the switch drops packets of containers"
		}
		if p.MTU != 0 && p.MTU < w.device.MTU() {
			p.Why += fmt.Sprintf("; packets of more than %d bytes do not pass", p.MTU)
		}
	}
}
