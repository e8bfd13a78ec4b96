package membership

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"stellar.io/stellar/internal/base/atomicfile"
)

// FenceFile is the file in the data directory that exists while the node is fenced.
const FenceFile = "fence.json"

// fenceState records that other nodes no longer accept this node as a member. It is stored on disk, so that nodes left
// out of a recovery do not elect their own leader after a restart. The zero value is not fenced and writes no file.
type fenceState struct {
	path string // empty if the state is not stored on disk

	mu    sync.Mutex  // guards what follows
	err   error       // ErrRemoved, ErrLeftBehind or nil
	since Incarnation // with ErrLeftBehind: the incarnation that began without this node
	why   error       // with ErrLeftBehind: why the leader refused the rejoin
}

// fenced is the content of FenceFile.
type fenced struct {
	Reason     string `json:"reason"`
	Generation uint64 `json:"generation,omitempty"`
	Life       uint32 `json:"life,omitempty"`
}

// fenceReasons maps the reasons stored in FenceFile to their errors.
var fenceReasons = map[string]error{"removed": ErrRemoved, "left behind": ErrLeftBehind, "superseded": ErrSuperseded}

// load reads FenceFile, if there is one.
func (f *fenceState) load(dir string) error {
	f.path = filepath.Join(dir, FenceFile)
	var was fenced
	err := atomicfile.ReadJSON(f.path, &was)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if reason, known := fenceReasons[was.Reason]; err == nil && known {
		f.err, f.since = reason, Incarnation{was.Generation, was.Life}
		return nil
	}
	return fmt.Errorf("cannot read this node's fence state: remove %s if `stellar node ls` on another node lists this node as a member (%w)",
		f.path, errors.Join(err, errFenceFile))
}

var errFenceFile = errors.New("damaged file")

// SetRejoinRefusal records why the leader refused to let this node rejoin after a recovery.
func (n *Self) SetRejoinRefusal(why error) {
	n.fence.mu.Lock()
	defer n.fence.mu.Unlock()
	n.fence.why = why
}

// LeftBehind reports whether the cluster was recovered without this node, and in which incarnation.
func (n *Self) LeftBehind() (since Incarnation, left bool) {
	n.fence.mu.Lock()
	defer n.fence.mu.Unlock()
	return n.fence.since, errors.Is(n.fence.err, ErrLeftBehind)
}

// set records why the node is fenced, and reports whether the reason changed. Once the reason is ErrRemoved, it never
// changes. If err is ErrLeftBehind, the since argument identifies the recovery that left this node out.
//
// A failure to write the file is ignored, because the node will learn the reason from its peers again.
func (f *fenceState) set(err error, since Incarnation) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	removed := errors.Is(f.err, ErrRemoved)
	sameReason := errors.Is(f.err, err) // also true if both are nil
	fresh := !removed && !sameReason
	later := errors.Is(f.err, ErrLeftBehind) && errors.Is(err, ErrLeftBehind) && since.Compare(f.since) > 0
	if !fresh && !later {
		return false
	}
	f.err, f.since = err, since
	if f.path != "" {
		_ = f.write()
	}
	return fresh
}

// write updates or removes FenceFile. The caller holds f.mu, which is acceptable during I/O because the fence rarely
// changes.
func (f *fenceState) write() error {
	if f.err == nil {
		if err := os.Remove(f.path); err != nil {
			return err
		}
		return atomicfile.SyncDir(filepath.Dir(f.path))
	}
	was := fenced{Generation: f.since.Generation, Life: f.since.Life}
	for name, err := range fenceReasons {
		if errors.Is(f.err, err) && errors.Is(err, f.err) { // ErrSuperseded is also ErrRemoved
			was.Reason = name
		}
	}
	return atomicfile.WriteJSON(f.path, was)
}

// Unfence clears an ErrLeftBehind fence once this node's replica has reached the cluster's current incarnation. That
// happens when the node rejoins or is itself recovered.
func (n *Member) Unfence() {
	if since, left := n.LeftBehind(); left && n.Incarnation().Compare(since) >= 0 {
		n.log.Info("this node has rejoined the restored cluster", "generation", n.Incarnation())
		n.fence.set(nil, Incarnation{})
	}
}

// supersededError is the type of ErrSuperseded. It exists so that the error can match ErrRemoved and still have its own
// message.
type supersededError struct{}

func (supersededError) Error() string {
	return "this control node was restored from a backup on another machine"
}
func (supersededError) Is(target error) bool { return target == ErrRemoved }

// ErrSuperseded means that another machine has taken this server's place by restoring its backup. This server must then
// stop allocating addresses for good, just like a removed node. The error therefore matches ErrRemoved in errors.Is.
var ErrSuperseded error = supersededError{}
