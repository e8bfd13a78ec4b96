// Package membership manages a node's identity, certificates and addresses, its replicated store, and its node-to-node
// port. It authorizes other nodes, and fences a former member so that it allocates no new addresses. It knows nothing
// about containers.
//
// Self represents the node as stored in its data directory, and Member represents the node in a running cluster.
// Higher-level packages are called back only through Hooks.
//
// The package runs in the agent. Start reading at self.go.
package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/http"
	"path/filepath"
	"sync/atomic"
	"time"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/base/chans"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/base/failpoint"
	"stellar.io/stellar/internal/base/hint"
	"stellar.io/stellar/internal/cluster/candidates"
	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/cluster/peer"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// TLSDir is the subdirectory of the data directory that holds certificates and keys.
const TLSDir = "tls"

// Options configures a Self.
type Options struct {
	Config  config.Config
	Version string
	Logger  *slog.Logger
	Meters  Meters
	// Phase is called with a description of the startup step that the node is waiting for.
	Phase func(string)
	// Fenced is called when the node is fenced and stops allocating addresses.
	Fenced func(reason error)
	// Monitored returns the peer monitor's snapshot without blocking. If it is nil, all peers are unknown.
	Monitored func() monitor.Snapshot
	// CandidatesChanged, if not nil, is called when the result of Member.Endpoints may have changed.
	CandidatesChanged func()
	// ProveLink answers another node's check that both nodes share a link; see peerapi.Linked. It is nil if this node
	// cannot run such checks.
	ProveLink func(ctx context.Context, other ipam.NodeID, nonce [16]byte) (heard int, err error)
	// TuneStore lets a test change the store's timeouts; may be nil.
	TuneStore func(*raftstore.Config)
}

var (
	resetCommand  = hint.AsRoot("stellar agent reset")
	leaveAndReset = hint.Run("stellar cluster leave").Then(resetCommand)
)

// ResetHint tells the operator how to disconnect running containers from their old cluster. It is shown when their
// addresses block an operation, such as joining another cluster.
func ResetHint() string {
	return "disconnect them with " + resetCommand.Quoted() + ": they keep running, and get new addresses in the next cluster"
}

// RemovedRefusal returns the error for a join or an initialization on a node that was removed from its cluster, if the
// command cannot reset the node by itself: containers still have its addresses, or the user is not root.
func RemovedRefusal() error {
	reason := ipam.ErrorFromCode(ipam.ErrorCode(ipam.ErrAlreadyInitialized), "this node is no longer a member of its cluster, but still has that cluster's state")
	return api.Errorf(api.CodeConflict, "%w", reason).
		WithHint("delete that state with " + resetCommand.Quoted() + ", and repeat the command; containers keep running, and get new addresses in the next cluster")
}

// Leftover is a network interface that Stellar created, together with the short ID of the node that created it.
type Leftover struct {
	Interface, Node string
	// Connected is true if the interface serves a connected Docker network. Its container also has Docker's interface.
	Connected bool
}

// Refusal returns the error for a join or restore that is blocked by this interface.
func (l Leftover) Refusal() error {
	return api.Errorf(api.CodeConflict, "containers still run here with addresses of a former cluster, such as on %s", l.Interface).
		WithHint(ResetHint())
}

// Meters records metrics for proposals and node-to-node requests.
type Meters interface {
	Proposed(took time.Duration, err error)
	Requested(node, path string, took time.Duration, status int)
	Serving(h http.Handler) http.Handler
}

// Self represents this node as stored in its data directory. The node need not belong to a cluster.
type Self struct {
	Book        *candidates.Book // the other nodes' addresses
	Initialized chan struct{}    // closed when the data directory has a cluster
	Restart     chan struct{}    // signalled when the node must be loaded again

	opts  Options
	log   *slog.Logger
	id    Identity
	start peer.Start

	fence      fenceState
	contact    *contact
	certs      atomic.Pointer[pki.Store] // nil before the node belongs to a cluster
	listed     atomic.Pointer[Home]      // see PreferListed
	opened     atomic.Pointer[place]     // nil before the node-to-node port opens
	listening  pendingListener           // the socket that a join has opened
	restartFor atomic.Pointer[string]    // see AnnounceRestart
	verified   bool                      // the store was found intact when this process began
	broken     error                     // non-nil if a store exists but cannot be used
	router     bool                      // this machine is an infrastructure router
}

// Load reads this node's identity from the data directory, or creates a new identity. The caller must have locked the
// directory.
//
// Load does not check the Raft store, so call Self.Inspect before opening the store.
func Load(o Options) (*Self, error) {
	dir := o.Config.DataDir
	for _, d := range []string{"", TLSDir} {
		if err := atomicfile.Sweep(filepath.Join(dir, d)); err != nil {
			return nil, err
		}
	}
	id, err := LoadIdentity(dir, o.Config.NodeName)
	if err != nil {
		return nil, err
	}
	n := &Self{opts: o, log: o.Logger, id: id, start: peer.NewStart(), Initialized: make(chan struct{}), Restart: make(chan struct{}, 1)}
	n.contact = openContact(n.Path(ContactFile), o.Config.Cluster.ContactLimit.Duration, clocks, n.log)
	if n.Book, err = candidates.OpenBook(n.Path(candidatesFile)); err != nil {
		n.log.Warn("continuing with the addresses in the replicated state", "err", err)
	}
	return n, n.fence.load(dir)
}

// Inspect checks the Raft store and moves it aside if it is damaged. In that case, the node also gets a new ID.
//
// If the node belongs to a cluster, Inspect signals this by closing the n.Initialized channel.
func (n *Self) Inspect() error {
	if err := n.checkStore(); err != nil || n.broken != nil {
		return err
	}
	has, err := raftstore.Initialized(n.RaftDir())
	if err != nil {
		return err
	}
	asRouter, err := n.loadRouter(has)
	if has || asRouter {
		close(n.Initialized)
	}
	return err
}

// Look loads the node read-only, for processes other than the agent. If the data directory has no identity, the node's
// ID is empty.
func Look(c config.Config) (*Self, error) {
	id, _, err := readIdentity(c.DataDir)
	n := &Self{opts: Options{Config: c}, log: slog.New(slog.DiscardHandler), id: id}
	_ = n.fence.load(c.DataDir) // An unreadable file counts as not fenced.
	return n, err
}

// Identity returns this node's identity.
func (n *Self) Identity() Identity { return n.id }

// FollowHostName makes a node that has not been admitted yet restart if its host has been renamed, because all its parts
// have the old name. The error then wraps api.ErrRenaming.
func (n *Self) FollowHostName() error {
	if !n.id.neverAdmitted(n.opts.Config.DataDir) {
		return nil
	}
	name, err := nameToTake(n.opts.Config.NodeName)
	if err != nil {
		return api.Errorf(api.CodeConflict, "%w", err)
	}
	if name == n.id.Name {
		return nil
	}
	n.AnnounceRestart("taking its host's new name")
	n.StartAnew()
	return api.Errorf(api.CodeNoLeader, "%w, %s", api.ErrRenaming, name).WithHint("try again")
}

// AnnounceRestart makes the API treat the node as starting, so that callers wait for the restart that is about to follow.
// The phase says what the restart is for.
func (n *Self) AnnounceRestart(phase string) { n.restartFor.Store(&phase) }

// AnnouncedRestart returns the argument of AnnounceRestart, or "".
func (n *Self) AnnouncedRestart() string { return *cmp.Or(n.restartFor.Load(), new("")) }

// Start returns this start of the node. Each call of Load makes a new one.
func (n *Self) Start() peer.Start { return n.start }

// Config is the agent's configuration. It must not be changed.
func (n *Self) Config() *config.Config { return &n.opts.Config }

// Logger is the node's logger.
func (n *Self) Logger() *slog.Logger { return n.log }

// Path returns the path of a file in the data directory.
func (n *Self) Path(name string) string { return filepath.Join(n.opts.Config.DataDir, name) }

// Fenced returns the reason why other nodes no longer accept this node as a member, or nil if the node is not fenced.
func (n *Self) Fenced() error {
	n.fence.mu.Lock()
	defer n.fence.mu.Unlock()
	return n.fence.err
}

// Silence returns the time since this node last heard from a leader, measured across restarts and reboots. It returns
// false if that time is unknown.
func (n *Self) Silence() (time.Duration, bool) { return n.contact.silence() }

// Certificates returns this node's certificate store, or nil if the node has not joined a cluster.
func (n *Self) Certificates() *pki.Store { return n.certs.Load() }

// StartAnew asks the process to stop this node and to load it again.
func (n *Self) StartAnew() {
	chans.Notify(n.Restart)
}

// RaftDir is the directory of the store.
func (n *Self) RaftDir() string { return n.Path("raft") }

// StoreConfig returns the basic configuration of this node's Raft store.
func (n *Self) StoreConfig() raftstore.Config {
	c := raftstore.DefaultConfig()
	c.Dir, c.NodeID, c.Logger = n.RaftDir(), n.id.ID, n.log
	c.OldestLevel = OldestLevel
	c.ScratchDir = n.opts.Config.RunDir // RunDir is in memory, so it works when the disk is full.
	if failpoint.Enabled {              // Take snapshots often, so that the fault tests cover them.
		c.SnapshotThreshold, c.SnapshotInterval, c.TrailingLogs = 16, time.Second, 16
	}
	if n.opts.Meters != nil {
		c.OnPropose = n.opts.Meters.Proposed
	}
	if n.opts.TuneStore != nil {
		n.opts.TuneStore(&c)
	}
	return c
}

// Registration returns this node's record for the cluster, without its mode.
func (n *Self) Registration() ipam.RegisterNode {
	address := ""
	if a := n.Advertised(); a.IsValid() {
		address = a.String()
	}
	return ipam.RegisterNode{
		Node: n.id.ID, Name: n.id.Name, MachineID: n.id.RegisteredMachine(), Address: address,
		Version: ipam.VersionOf(n.opts.Version),
	}
}

// ErrRestart is returned when the node has stopped and must be loaded again.
var ErrRestart = errors.New("the node must restart")

// Monitored returns what the peer monitor knows about the other nodes. It never blocks.
func (n *Self) Monitored() monitor.Snapshot {
	if n.opts.Monitored == nil {
		return nil
	}
	return n.opts.Monitored()
}

// routerFile is the file in a router's data directory that stores the last subnet list from a server. It exists once
// the router has joined.
const routerFile = "router.json"

// RouterPath returns the path of a router's cache file. The file holds the latest list of node subnets that the router
// received from a server.
func (n *Self) RouterPath() string { return n.Path(routerFile) }

// loadRouter sets n.router if this machine is configured as an infrastructure router or has already joined as one. It
// reports whether the router has joined.
//
// The member argument says whether the data directory contains a regular node's store. Configuring such a node as a
// router is an error.
func (n *Self) loadRouter(member bool) (joined bool, err error) {
	var known peerapi.Subnets
	err = atomicfile.ReadJSON(n.RouterPath(), &known)
	joined = !errors.Is(err, fs.ErrNotExist)
	if err != nil && joined {
		return true, fmt.Errorf("%s cannot be read: delete it, and join again: %w", n.RouterPath(), err)
	}
	configured := n.opts.Config.Role == config.RoleRouter
	if configured && member {
		return false, fmt.Errorf("%s belongs to a node with containers, which cannot become a router (--router, or role in the configuration): without that setting, first: %s",
			n.opts.Config.DataDir, leaveAndReset.Quoted())
	}
	n.router = configured || joined
	return joined, nil
}

// IsRouter reports whether this machine is an infrastructure router.
func (n *Self) IsRouter() bool { return n.router }
