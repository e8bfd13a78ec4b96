package startwatch

import (
	"testing"
	"time"
)

// TestLateFailureIsIgnored: a container that has run with its networks is never discarded.
func TestLateFailureIsIgnored(t *testing.T) {
	t.Parallel()
	up := time.Now()
	w := &Watch{failed: make(chan struct{}), failures: map[string]failure{}, firstUp: map[string]time.Time{"old": up, "new": up}}
	w.failAt(up.Add(time.Hour), "old", "", "port taken")
	if w.Err() != nil || len(w.failedIDs()) > 0 {
		t.Errorf("a rejection after an hour counts: %v", w.Err())
	}
	w.failAt(up.Add(time.Second), "new", "", "second network")
	if w.Err() == nil {
		t.Error("the rejection of a second network does not count")
	}
}
