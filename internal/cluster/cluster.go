package cluster

import (
	"context"
	"net/http"
	"net/netip"
	"sync"

	"golang.org/x/sync/errgroup"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/base/cause"
	"stellar.io/stellar/internal/base/logs"
	"stellar.io/stellar/internal/cluster/admin"
	"stellar.io/stellar/internal/cluster/bootstrap"
	"stellar.io/stellar/internal/cluster/discovery"
	"stellar.io/stellar/internal/cluster/duplicates"
	"stellar.io/stellar/internal/cluster/joining"
	"stellar.io/stellar/internal/cluster/membership"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/cluster/recovery"
	"stellar.io/stellar/internal/cluster/routers"
	"stellar.io/stellar/internal/linux/exitlock"
	"stellar.io/stellar/ipam"
)

// errRestarting is returned while the node waits for the restart that gives it another identity.
var errRestarting = api.Errorf(api.CodeConflict, "the agent is restarting with a restored control node").WithHint("stellar status --wait")

// Local represents this node before its store is open. It serializes calls of Init, Join and RestoreServer.
type Local struct {
	*membership.Self
	Joiner   *joining.Joiner
	Recovery *recovery.Local
	host     joining.Host

	listed    *bootstrap.Client    // nil unless the configuration lists a cluster
	applicant *bootstrap.Applicant // likewise

	mu            sync.Mutex // guards the fields below; held during Init, Join and RestoreServer
	staged        bool       // a restored server awaits the restart
	applicantPort *applicantPort
}

// Load loads the node of a data directory, which the caller has locked; see recovery.Load.
func Load(o membership.Options, host joining.Host) (*Local, error) {
	r, err := recovery.Load(o, host)
	if err != nil {
		return nil, err
	}
	l := &Local{Self: r.Node(), Joiner: joining.NewJoiner(r.Node(), host), Recovery: r, host: host}
	return l, l.loadApplicant()
}

// begin prepares a call that may give the data directory a cluster. Unless begin fails, the caller must unlock l.mu.
func (l *Local) begin() error {
	l.mu.Lock()
	if l.staged {
		l.mu.Unlock()
		return errRestarting
	}
	l.applicantPort.close()
	return nil
}

// beginAdmission is begin for a founding or a join, which fixes the node's name.
func (l *Local) beginAdmission() error {
	if err := l.FollowHostName(); err != nil {
		return err
	}
	return l.begin()
}

// Init creates a cluster; see joining.Joiner.Init.
func (l *Local) Init(ctx context.Context, s api.ClusterSpec) error {
	if err := l.beginAdmission(); err != nil {
		return err
	}
	defer l.mu.Unlock()
	return l.Joiner.Init(ctx, s)
}

// Join joins a cluster; see joining.Joiner.Join. Without an address, it joins the cluster that the configuration lists.
func (l *Local) Join(ctx context.Context, s api.JoinSpec) (api.Joined, error) {
	if s.Address == "" {
		return l.joinListed(ctx, s)
	}
	if err := l.beginAdmission(); err != nil {
		return api.Joined{}, err
	}
	defer l.mu.Unlock()
	return l.Joiner.Join(ctx, s)
}

// RestoreServer prepares this node to restart as the server in the backup; see recovery.Local.RestoreServer.
func (l *Local) RestoreServer(ctx context.Context, b *recovery.Backup, force bool) (api.RestoredServer, error) {
	if err := l.begin(); err != nil {
		return api.RestoredServer{}, err
	}
	defer l.mu.Unlock()
	out, err := l.Recovery.RestoreServer(ctx, b, force)
	l.staged = err == nil && out.Leader == ""
	return out, err
}

// Member combines a membership.Member with the components for recovery, joining, discovery, duplicates and routers.
type Member struct {
	*membership.Member
	Watcher    *recovery.Watcher
	admitter   *joining.Admitter
	discovery  *discovery.Discovery
	duplicates *duplicates.Detector
	feed       *routers.Feed
	listed     *listedMember // nil unless the configuration lists a cluster
}

// Open opens this node's node-to-node port and its replicated store. The node must already belong to a cluster.
//
// After each log entry, the store's goroutine calls onApply with the resulting changes. The list is empty if the whole
// state was replaced.
func (l *Local) Open(ctx context.Context, onApply func([]ipam.Delta)) (*Member, error) {
	core := &membership.Member{Self: l.Self}
	m := &Member{
		Member: core, Watcher: l.Recovery.NewWatcher(core), admitter: joining.NewAdmitter(core, l.host),
		discovery: discovery.New(core), duplicates: duplicates.New(core), feed: &routers.Feed{Server: l.Identity().Name, Replica: core},
	}
	if l.listed != nil {
		m.listed = newListedMember(core, m.admitter, m.Watcher, l.listed)
	}
	core.Hooks = membership.Hooks{
		ConfigurePort: func(c *peer.Config) {
			m.discovery.ConfigurePort(c)
			c.OnSlowDial = m.duplicates.ObserveSlowDial
			c.OnSighting = m.duplicates.Observe
		},
		Routers: m.feed.Routers, Admit: m.Watcher.Admit, Verify: m.Watcher.Verify, OnNewGeneration: l.Recovery.SaveHoldings,
		OnApply: func(deltas []ipam.Delta) {
			m.feed.Applied(deltas)
			m.Watcher.Applied(deltas)
			m.discovery.Applied(deltas)
			onApply(deltas)
		},
	}
	if err := core.Open(ctx); err != nil {
		return nil, err
	}
	return m, m.duplicates.RefuseAtStart(ctx)
}

// peerBackend implements peerapi.Backend by embedding the components that serve its RPCs.
type peerBackend struct {
	*membership.Member
	*recovery.Watcher
	*joining.Admitter
	*discovery.Discovery
	*routers.Feed
}

// Serve runs all components in g until ctx ends. The remaining arguments are passed on in peerapi.Config.
func (m *Member) Serve(ctx context.Context, g *errgroup.Group, relay http.Handler, hosts peerapi.HostsFunc, containers peerapi.ContainersFunc) {
	if m.Port != nil {
		log, gate := logs.Collected(m.Logger()), m.admitter.Gate
		backend := peerBackend{m.Member, m.Watcher, m.admitter, m.discovery, m.feed}
		m.HandleAPI(peerapi.Config{
			Backend: backend, Relay: relay, Hosts: hosts, Containers: containers, Gate: gate, Logger: log,
			PublicAddresses: exitlock.PublicAddresses,
		})
		joins := peerapi.JoinHandler(m.admitter, gate, log)
		if m.listed != nil {
			joins = m.listed.handler(joins)
			g.Go(func() error {
				m.listed.search.Run(ctx)
				return nil
			})
		}
		m.Port.HandleJoin(joins)
		g.Go(func() error { return m.admitter.KeepCAKey(ctx) })
		g.Go(func() error { return m.duplicates.Run(ctx) })
	}
	m.Member.Serve(ctx, g)
	m.Watcher.Serve(ctx, g)
	m.discovery.Serve(ctx, g)
}

// Report adds the checks of all components to `stellar status`.
func (m *Member) Report(ctx context.Context, add membership.AddCheck) {
	m.Member.Report(ctx, add)
	m.Watcher.Report(ctx, add)
	m.CheckCertificate(add)
	if m.listed != nil {
		m.listed.report(add)
	}
	recovery.CheckBackup(m.Member, add)
}

// HasRival reports whether another cluster is known to have formed from this node's cluster.join.
func (m *Member) HasRival() bool {
	if m.listed == nil {
		return false
	}
	problem, _ := m.listed.search.Rival()
	return problem != ""
}

// Advice tells the operator how to prepare a single-voter cluster for the loss of its voter (see recovery.Advice), and
// how to get away from two voters.
func (m *Member) Advice(ctx context.Context, status api.StatusReport) []string {
	if c, _ := status.Check(cause.Quorum); c.State == api.OK && c.Fix != "" {
		return []string{c.Problem + "; " + c.Fix}
	}
	return recovery.Advice(ctx, m.Member, status)
}

// CompleteJoin finishes `cluster join` on a member that was removed from Raft: the node returns to Raft. For any other
// member it changes nothing.
func (m *Member) CompleteJoin(ctx context.Context, joined *api.Joined) error {
	if led, _ := m.NoteLeaderContact(); !led {
		m.Watcher.Verify(ctx) // The node may have been removed while it was off.
	}
	if !m.OutOfRaft() {
		return nil
	}
	joined.Warnings = []string{} // They say that the node is a member already.
	joined.Changed = true
	return m.Watcher.ReenterRaft(ctx)
}

// RangesInUse returns the address ranges that the members' hosts use. Each range maps to the name of one member that
// uses it.
func (m *Member) RangesInUse(ctx context.Context) map[netip.Prefix]string {
	return m.admitter.RangesInUse(ctx)
}

// AdminParts returns the components that admin.Backend uses.
func (m *Member) AdminParts() *admin.Parts {
	return &admin.Parts{Member: m.Member, SecureCAKey: m.admitter.SecureCAKey, EnterRaft: m.Watcher.EnterRaft, ReenterRaft: m.Watcher.ReenterRaft}
}
