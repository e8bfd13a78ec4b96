// Package catalog lets a reverse proxy discover containers on all nodes (`stellar network set --discovery`). For each
// network, the nodes exchange lists of their containers, called reports. Each node serves the merged list on a
// Docker-compatible socket; see package dockerapi.
//
// A proxy deletes a container's routes when the container disappears from the list. So reports never expire, and a
// starting agent serves the reports saved on disk.
//
// Container labels can hold secrets. This package never puts them in logs, errors or findings. A finding
// names only routers and middlewares.
//
// The package runs in the agent. Start reading at keeper.go.
package catalog

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"net"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/cluster/replica"
	"stellar.io/stellar/internal/directory"
	"stellar.io/stellar/ipam"
)

// retryInterval is how long Run waits before it tries again to open a socket or to save the state file.
const retryInterval = time.Second

// Config has the settings that are known when the agent starts. Connect supplies the Sources later.
type Config struct {
	Node          ipam.NodeID
	Name, Version string
	RunDir        string // the directory under which the sockets are created
	DataDir       string // the directory in which the reports are saved
	BootID        string // changes with each boot of the machine
	DockerSocket  string // the path of dockerd's socket
	Listeners     ListenerStore
	Pinner        Pinner // optional; Run closes it
	// IsConnected reports whether a Docker network of this node is connected to the given network. It must not block.
	IsConnected func(network string) bool
	Logger      *slog.Logger
}

// ListenerStore keeps sockets open while the agent restarts, so that clients wait instead of failing.
type ListenerStore interface {
	// Inherited returns the listeners that an earlier Keeper has stored, by name.
	Inherited() map[string]*net.UnixListener
	Store(name string, l *net.UnixListener) error
	Remove(name string) error
}

// Sources give the Keeper the replicated state, this node's containers and the peers' reports.
type Sources struct {
	Cluster replica.Reader
	// Follow publishes snapshots of this node's containers; see directory.Directory.Follow. It runs only while some
	// network has discovery enabled.
	Follow func(ctx context.Context, publish func(*directory.Snapshot))
	// Watch streams a peer's reports for one network; see peerapi.Client.WatchContainers.
	Watch func(ctx context.Context, node ipam.NodeID, address, network string, each func(report []byte) error) error
	// Unreachable reports whether packets to a node's containers get lost. A node whose agent has merely stopped is
	// still reachable.
	Unreachable func(ipam.NodeID) bool
	// Removed reports whether this node was removed from its cluster.
	Removed func() bool
}

// Keeper collects container lists from all nodes, and serves them on this node's discovery sockets. Its methods are
// safe for concurrent use.
type Keeper struct {
	cfg       Config
	wake      chan struct{}
	arrivals  chan arrival
	sources   atomic.Pointer[Sources]            // nil before Connect
	local     atomic.Pointer[directory.Snapshot] // nil until the directory has answered
	published atomic.Pointer[outcome]

	// Only the goroutine of Run accesses the remaining fields.
	state         state
	file          stateFile
	subscriptions map[subscriptionKey]*subscription
	sockets       *sockets
	localTraefik  localTraefik
	pinErr        error  // the result of the latest pinAddresses
	stopFollowing func() // nil while discovery is off
}

// outcome is the immutable result of one call of Keeper.round, published for other goroutines to read.
type outcome struct {
	networks map[string]networkOutcome
	replaced chan struct{} // closed by the next round; nil once Run has ended
}

type networkOutcome struct {
	listInput
	listing
	own      *report // this node's report; nil until this process has read the local containers
	isListed bool    // the network's socket is serving a container list
	problems []api.Check
}

// New returns a Keeper that has not started.
func New(cfg Config) *Keeper {
	k := &Keeper{cfg: cfg, wake: make(chan struct{}, 1), file: newStateFile(cfg.DataDir), subscriptions: map[subscriptionKey]*subscription{}}
	k.arrivals = make(chan arrival)
	k.sockets = &sockets{cfg: cfg, registerClient: k.registerClient, prepareFor: k.prepareFor, open: map[string]*socket{}, inherited: cfg.Listeners.Inherited()}
	k.published.Store(&outcome{replaced: make(chan struct{})})
	return k
}

// Connect gives the Keeper its sources. It returns when the replicated state has caught up, or ctx has ended.
func (k *Keeper) Connect(ctx context.Context, s Sources) {
	k.sources.Store(&s)
	k.Changed()
	replica.AwaitCatchUp(ctx, s.Cluster)
	k.Changed()
}

// Changed notifies the Keeper that the networks, their member nodes or the reachability of these nodes may have
// changed. It does not block.
func (k *Keeper) Changed() { chans.Notify(k.wake) }

// Run serves the discovery sockets until ctx ends. If the node is not a member of a cluster, Run discards the saved
// reports.
func (k *Keeper) Run(ctx context.Context, isMember bool) error {
	saved, err := k.file.load()
	if err != nil {
		k.cfg.Logger.Warn("cannot read the saved reports of discovery", "err", err)
	}
	if isMember {
		k.state = saved
	}
	k.state = k.state.inBoot(k.cfg.BootID)
	k.dropReassignedAddresses()
	k.rereadEmptySettings()
	var awaited chan struct{} // the channel on which a new reader waits for the next round
	for ctx.Err() == nil {
		var retry, recheck <-chan time.Time
		if finished := k.round(ctx); !finished {
			retry = time.After(retryInterval)
		} else if expiry, found := k.state.nextExpiry(); found {
			retry = time.After(time.Until(expiry))
		}
		if at := k.localTraefik.recheckAt; !at.IsZero() {
			recheck = time.After(time.Until(at))
		}
		if awaited != nil {
			close(awaited)
			awaited = nil
		}
		select {
		case <-ctx.Done():
		case <-k.wake:
		case <-retry:
		case <-recheck:
		case a := <-k.arrivals:
			k.addReader(a)
			awaited = a.applied
		}
	}
	for _, s := range k.subscriptions {
		s.stop()
	}
	k.followDirectory(ctx, nil, false)
	k.file.flush(k.state)
	if k.file.err != nil {
		k.cfg.Logger.Warn("cannot save the reports of discovery", "err", k.file.err)
	}
	k.sockets.stop()
	close(k.published.Swap(&outcome{}).replaced)
	return nil
}

// round updates the subscriptions, the sockets, their container lists and the saved state. It returns false if
// something has to be retried.
func (k *Keeper) round(ctx context.Context) (finished bool) {
	unreachable := func(ipam.NodeID) bool { return false }
	if src := k.sources.Load(); src != nil {
		src.Cluster.Read(func(v replica.View) {
			k.state.topology = k.state.advance(v, k.cfg.Node)
			k.state.Lost = k.state.Lost.restrictTo(k.state.Networks, v.CaughtUp)
		})
		if src.Removed() {
			k.state.Networks = nil
		}
		k.followDirectory(ctx, src, len(k.state.Networks) > 0)
		k.subscribe(ctx, src)
		unreachable = src.Unreachable
	}
	local := k.local.Load()
	k.localTraefik.update(local, k.cfg.DockerSocket, time.Now())
	k.state.Readers = k.currentReaders()
	k.state.Reports = k.latestReports(local)
	pinned := k.pinAddresses()
	failures := k.sockets.reconcile(ctx, k.state.Networks)
	k.state.Removed = k.removedContainers(time.Now())
	next := &outcome{networks: map[string]networkOutcome{}, replaced: make(chan struct{})}
	for name, n := range k.state.Networks {
		reports := k.state.Reports[name]
		out := networkOutcome{problems: k.problems(n, local, failures[name]), listInput: listInput{
			self: k.cfg.Node, network: n, reports: reports, removed: k.state.Removed[name], unreachable: unreachable,
			readers: k.state.Readers[name],
			// Until the split projects are known, replicas would be taken for namesakes, and lose their routes.
			isConnected: n.Splits != nil && k.cfg.IsConnected(name),
		}}
		if local != nil {
			out.own = reports[k.cfg.Node]
		}
		if s := k.sockets.open[name]; s != nil && k.isListable(n, s, unreachable) {
			out.isListed, out.listing = true, out.merge()
			k.state.Lost = k.state.Lost.without(name)
			s.list.Set(n.Network, out.containers)
		}
		next.networks[name] = out
	}
	close(k.published.Swap(next).replaced)
	return k.file.save(k.state) && len(failures) == 0 && pinned
}

// isListable reports whether the socket may serve its container list yet. An incomplete list would make a reverse proxy
// delete routes. So the socket first waits for a report from every node in the network. Saved reports count.
func (k *Keeper) isListable(n network, s *socket, unreachable func(ipam.NodeID) bool) bool {
	if chans.Closed(s.list.Ready()) {
		return true
	}
	for _, m := range n.Members {
		sub := k.subscriptions[subscriptionKey{n.Name, m.ID}]
		// Stop waiting for a silent peer after firstReportTimeout. If the peer has never reported, the proxy does not
		// know its containers, so a list without them deletes no routes.
		//
		// If the saved reports were lost, however, the peer may have reported before. In that case, keep waiting as
		// long as the peer is reachable.
		mayHaveRoutes := k.state.Lost.includes(n.Name) && !unreachable(m.ID)
		isAwaited := sub == nil || !sub.overdue() || mayHaveRoutes
		if isAwaited && k.state.Reports[n.Name][m.ID] == nil {
			return false
		}
	}
	return true
}

// latestReports returns the newest reports, by network and node. If a report has not changed, the result holds the same
// pointer as before.
func (k *Keeper) latestReports(local *directory.Snapshot) map[string]map[ipam.NodeID]*report {
	all := map[string]map[ipam.NodeID]*report{}
	for name, n := range k.state.Networks {
		reports := map[ipam.NodeID]*report{}
		for _, m := range n.Members {
			reports[m.ID] = k.state.Reports[name][m.ID]
			if sub := k.subscriptions[subscriptionKey{name, m.ID}]; sub != nil {
				reports[m.ID] = cmp.Or(sub.report.Load(), reports[m.ID])
			}
		}
		maps.DeleteFunc(reports, func(_ ipam.NodeID, r *report) bool { return r == nil })
		if n.has(k.cfg.Node) && local != nil {
			k.updateOwnReport(name, local, reports)
		}
		all[name] = reports
	}
	return all
}

// updateOwnReport replaces this node's report in reports, if that report has changed.
func (k *Keeper) updateOwnReport(network string, local *directory.Snapshot, reports map[ipam.NodeID]*report) {
	self := k.cfg.Node
	previous := k.previousReport(network, local)
	own := localReport(self, network, local, previous)
	if own == nil {
		return
	}
	reports[self] = own
	own.LacksTraefik = !k.runsTraefik()
	if previous != nil && local.DockerErr != nil {
		own.LeftOut = previous.LeftOut
	} else {
		own.LeftOut = findLeftOut(self, local, reports, func(c directory.Container) *unrouted { return k.unroutedOf(c, network, local) })
	}
	if reflect.DeepEqual(own, previous) {
		reports[self] = previous
	}
}

// followDirectory starts or stops following this node's containers.
func (k *Keeper) followDirectory(ctx context.Context, src *Sources, wanted bool) {
	switch following := k.stopFollowing != nil; {
	case wanted && !following:
		k.stopFollowing = spawn(ctx, func(ctx context.Context) {
			src.Follow(ctx, func(s *directory.Snapshot) {
				k.local.Store(s)
				k.Changed()
			})
		})
	case following && !wanted:
		k.stopFollowing()
		k.stopFollowing = nil
		k.local.Store(nil)
	}
}

// spawn runs task in a new goroutine. The returned function cancels the task and waits for it to return.
func spawn(ctx context.Context, task func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { task(ctx) })
	return func() {
		cancel()
		running.Wait()
	}
}
