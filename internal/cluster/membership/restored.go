package membership

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"sync"
	"time"

	"stellar.io/stellar/internal/base/atomicfile"
)

const (
	// restoredFile is inside the data directory of a server that was restored from a backup.
	restoredFile = "restored.json"
	// RestoreCheck names the status check that is present until a restored server has ended reclaim.
	RestoreCheck = "restore"
	// restorePollInterval is how often a restored server looks whether all members have claimed.
	restorePollInterval = 200 * time.Millisecond
)

// restoreRecord is the content of restoredFile.
type restoreRecord struct {
	Time time.Time `json:"time"`
	// Reclaiming: the reclaim that the restore began has not ended yet.
	Reclaiming bool `json:"reclaiming"`
	// Former are the addresses that the server had on its earlier machines.
	Former []string `json:"former,omitempty"`
}

// restoreState is a restoreRecord at run time. The zero value is that of a node that was never
// restored.
type restoreState struct {
	mu     sync.Mutex // guards what follows
	record restoreRecord
	rival  uint64 // highest generation of another recovery that a survivor has shown
}

func (r *restoreState) load(dir string) error {
	if err := atomicfile.ReadJSON(filepath.Join(dir, restoredFile), &r.record); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func (r *restoreState) get() (restoreRecord, uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.record, r.rival
}

// noteRival reports whether this server is finishing a restore. If so, and a survivor's era is of
// a recovery that the backup did not know, finishRestore will move to a higher generation.
func (n *Member) noteRival(theirs era) (restoring bool) {
	if record, _ := n.restored.get(); !record.Reclaiming {
		return false
	}
	own := n.era()
	if theirs != own && own.generation > 0 && theirs.generation >= own.generation && theirs.generation <= own.generation+maxGenerationLead {
		n.restored.mu.Lock()
		defer n.restored.mu.Unlock()
		n.restored.rival = max(n.restored.rival, theirs.generation)
	}
	return true
}

// sleep waits for d and reports whether ctx is still alive.
func sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-timer.C:
		return true
	}
}
