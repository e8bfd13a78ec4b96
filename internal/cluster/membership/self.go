package membership

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"stellar.io/stellar/api/peerapi"
	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/base/failpoint"
	"stellar.io/stellar/internal/cluster/candidates"
	"stellar.io/stellar/internal/cluster/monitor"
	"stellar.io/stellar/internal/cluster/pki"
	"stellar.io/stellar/internal/linux/inuse"
	"stellar.io/stellar/ipam"
	"stellar.io/stellar/raftstore"
)

// tlsDir is below the data directory.
const tlsDir = "tls"

// Options is what a Self is made of. All of it is needed.
type Options struct {
	Config  config.Config
	Version string
	Logger  *slog.Logger
	Host    Host
	Meters  Meters
	// Phase is told what the node waits for.
	Phase func(string)
	// Fenced is told why the node binds no new address from now on.
	Fenced func(reason error)
	// Hosts answers other nodes that ask for this node's endpoints; nil: they are refused.
	Hosts peerapi.HostsFunc
	// Monitored returns the peer monitor's snapshot without blocking; nil: all peers are unknown.
	Monitored func() monitor.Snapshot
	// CandidatesChanged is called when Member.Endpoints may have another result; may be nil.
	CandidatesChanged func()
	// ProveLink does this node's part of another's proof (peerapi.Linked); nil: it cannot.
	ProveLink func(ctx context.Context, other ipam.NodeID, nonce [16]byte) (heard int, err error)
}

// Host is the machine, as far as it decides whether it can be a member.
type Host interface {
	// Ranges are the blocks of network that the machine itself uses.
	Ranges(network netip.Prefix) ([]Range, error)
	// InUse are the addresses of network that the machine speaks with; the zero prefix
	// means all.
	InUse(network netip.Prefix) []inuse.Use
	// Leftovers are the interfaces that a node has made here.
	Leftovers(ctx context.Context) ([]Leftover, error)
	// Closed says which rule of the machine's firewall keeps a server from at, and what
	// opens it; "": none is known.
	Closed(ctx context.Context, server netip.Addr, at netip.AddrPort) (rule, mend string, err error)
}

// Range is a block of addresses behind an interface of the machine.
type Range struct {
	Prefix netip.Prefix
	Device string
}

// Leftover is an interface that bears the mark of a node (ipam.NodeID.Short).
type Leftover struct{ Interface, Node string }

// Meters count and time what passes between the nodes.
type Meters interface {
	Proposed(took time.Duration, err error)
	Requested(node, path string, took time.Duration, status int)
	Serving(h http.Handler) http.Handler
	Synced(took time.Duration, err error) // the journal of leases
}

// Self is this node as its own data directory knows it, whether it belongs to a cluster
// or not.
type Self struct {
	opts Options
	log  *slog.Logger
	id   Identity

	fence       fence
	holdings    holdings
	contact     *contact
	book        *candidates.Book          // the other nodes' addresses
	certs       atomic.Pointer[pki.Store] // nil before the node belongs to a cluster
	initMu      sync.Mutex                // one makes the cluster
	Initialized chan struct{}             // closed when the data directory has a cluster
	listening   early                     // of a node that has just joined
	verified    bool                      // the store was found whole when this process began
	broken      error                     // why the store that is there cannot be used; nil: it can, or there is none
	Restart     chan struct{}             // filled when the node is to be started anew
	router      bool                      // this machine is an infrastructure router
	staged      bool                      // a restored server awaits the restart; guarded by initMu
	restored    restoreState
	superseded  atomic.Bool // another machine runs as this server, in a later generation

	tuneStore     func(*raftstore.Config) // lets a test change the store's timeouts; may be nil
	surveyTimeout time.Duration           // lets a test wait longer for survivors; zero: askTimeout
}

// Load reads or makes the identity in the data directory, which the caller has locked,
// and finishes what an earlier process began: a restore, a return to the cluster, or the
// setting aside of a damaged store.
func Load(o Options) (*Self, error) {
	dir := o.Config.DataDir
	if err := installRestored(dir); err != nil {
		return nil, fmt.Errorf("install the restored server: %w", err)
	}
	for _, d := range []string{"", tlsDir} {
		if err := atomicfile.Sweep(filepath.Join(dir, d)); err != nil {
			return nil, err
		}
	}
	id, err := LoadIdentity(dir, o.Config.NodeName)
	if err != nil {
		return nil, err
	}
	n := &Self{opts: o, log: o.Logger, id: id, Initialized: make(chan struct{}), Restart: make(chan struct{}, 1)}
	n.contact = openContact(filepath.Join(dir, contactFile), o.Config.Cluster.ContactLimit.Duration, clocks, n.log)
	if n.book, err = candidates.OpenBook(filepath.Join(dir, candidatesFile)); err != nil {
		n.log.Warn("going on with the addresses in the replicated state", "err", err)
	}
	if err := n.fence.load(dir); err != nil {
		return nil, err
	}
	if err := n.restored.load(dir); err != nil {
		return nil, err
	}
	if err := n.finishStepBack(); err != nil {
		return nil, fmt.Errorf("follow a server again: %w", err)
	}
	if err := n.emptyForReturn(); err != nil {
		return nil, fmt.Errorf("return to the cluster: %w", err)
	}
	if err := n.inspect(); err != nil || n.broken != nil {
		return n, err
	}
	has, err := raftstore.Initialized(n.raftDir())
	if err != nil {
		return n, err
	}
	asRouter, err := n.loadRouter(has)
	if has || asRouter {
		close(n.Initialized)
	}
	return n, err
}

// Look returns what the data directory says of its node, to a process beside the agent. It
// changes nothing. Without an identity there, the id is empty.
func Look(c config.Config) (*Self, error) {
	id, _, err := readIdentity(c.DataDir)
	n := &Self{opts: Options{Config: c}, log: slog.New(slog.DiscardHandler), id: id}
	_ = n.fence.load(c.DataDir) // what cannot be read does not fence
	return n, err
}

// Identity is who this node is.
func (n *Self) Identity() Identity { return n.id }

// Fenced says why this node is no member any more, as the others have told it; nil: they
// have not.
func (n *Self) Fenced() error { return n.fence.get() }

// Silence is the time since this node last knew that it was led, through restarts and
// reboots; false when that cannot be told.
func (n *Self) Silence() (time.Duration, bool) { return n.contact.silence() }

// Certificates are this node's, nil before it belongs to a cluster.
func (n *Self) Certificates() *pki.Store { return n.certs.Load() }

// StartAnew ends the process's work on this node; the next one begins with what the data
// directory and the host say by then.
func (n *Self) StartAnew() {
	select {
	case n.Restart <- struct{}{}:
	default:
	}
}

func (n *Self) raftDir() string { return filepath.Join(n.opts.Config.DataDir, "raft") }

// StoreConfig says where the replicated state is and who this node is in it.
func (n *Self) StoreConfig() raftstore.Config {
	c := raftstore.DefaultConfig()
	c.Dir, c.NodeID, c.Logger = n.raftDir(), n.id.ID, n.log
	if failpoint.Enabled { // the suite is to see snapshots
		c.SnapshotThreshold, c.SnapshotInterval, c.TrailingLogs = 16, time.Second, 16
	}
	if n.opts.Meters != nil {
		c.OnPropose = n.opts.Meters.Proposed
	}
	if n.tuneStore != nil {
		n.tuneStore(&c)
	}
	return c
}

// member is how this node presents itself to the cluster, but for its mode.
func (n *Self) member() ipam.RegisterNode {
	address := ""
	if a := n.advertised(); a.IsValid() {
		address = a.String()
	}
	return ipam.RegisterNode{
		Node: n.id.ID, Name: n.id.Name, MachineID: n.id.registeredMachine(), Address: address,
		Version: ipam.VersionOf(n.opts.Version),
	}
}
