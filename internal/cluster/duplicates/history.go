package duplicates

import (
	"slices"
	"time"

	"stellar.io/stellar/internal/cluster/peer"
)

const (
	// maxStarts and maxSightings bound the history of one node. The least recent entry is dropped first.
	maxStarts, maxSightings = 4, 32
	// alternations is the length of the sequence A, B, A, B that proves two running copies. The shorter sequence A, B, A
	// also occurs when a virtual machine is rolled back to a snapshot with its memory.
	alternations = 4
	// maxEvidenceAge is how long after its last sighting a start still counts as a running copy. Copies at one IP address
	// can take a minute for each turn, if only their kernels' own ARP requests update a peer's neighbour table.
	maxEvidenceAge = 10 * time.Minute
)

// reachability is the result of the latest attempt to greet a start.
type reachability int

const (
	answering    reachability = iota
	silent                    // It has not answered, but a connection with it is still open.
	disconnected              // It is not greeted again until it makes a handshake of its own.
)

// start is the latest sighting of one start of a node.
type start struct {
	peer.Sighting
	reachability reachability
	proof        string // an older copy's proof for this start; see peer.Port.Revisit
}

// history records which starts of one node have run, and in which order. It does no I/O and is not safe for concurrent use.
type history struct {
	starts    []*start        // the least recently sighted start comes first
	sightings []peer.Sighting // of consecutive sightings of one start, only the first and the last are kept
}

// add records a sighting. It reports whether the start is new or has returned from silence.
func (h *history) add(s peer.Sighting) (appeared bool) {
	isSame := func(other peer.Sighting) bool { return other.Start.Value == s.Start.Value }
	known := h.find(s.Start.Value)
	if known == nil || s.Start.ResumedSince(known.Start) {
		// A resumed snapshot counts as a new start, so switching between two snapshots is no alternation.
		h.sightings = slices.DeleteFunc(h.sightings, isSame)
		known = &start{reachability: disconnected}
	}
	appeared = known.reachability != answering
	known.Sighting, known.reachability = s, answering
	others := slices.DeleteFunc(h.starts, func(other *start) bool { return isSame(other.Sighting) })
	h.starts = appendBounded(others, known, maxStarts)

	if n := len(h.sightings); n >= 2 && isSame(h.sightings[n-2]) && isSame(h.sightings[n-1]) {
		h.sightings = h.sightings[:n-1]
	}
	h.sightings = appendBounded(h.sightings, s, maxSightings)
	return appeared
}

func appendBounded[T any](list []T, item T, limit int) []T {
	return append(list[max(0, len(list)+1-limit):], item)
}

// find returns the start with the given value, or nil.
func (h *history) find(value peer.StartValue) *start {
	for _, s := range h.starts {
		if s.Start.Value == value {
			return s
		}
	}
	return nil
}

// candidates returns the latest sighting of each start that may still run.
func (h *history) candidates() (sightings []peer.Sighting) {
	for _, s := range h.starts {
		if s.reachability != disconnected {
			sightings = append(sightings, s.Sighting)
		}
	}
	return sightings
}

// precedes reports whether two starts could be copies, of which older has run longer.
//
// Only starts of the same known generation are copies. A server that was restored or recovered on another machine has
// its original's identity too, and there package recovery lets the later generation win.
func precedes(older, later peer.Sighting) bool {
	sameGeneration := later.Generation != 0 && older.Generation == later.Generation
	return sameGeneration && older.Start.Value != later.Start.Value && older.Start.Before(later.Start)
}

// laterThan returns the most recently sighted start that s precedes, or the zero Start.
func (h *history) laterThan(s peer.Sighting) peer.Start {
	for _, other := range slices.Backward(h.starts) {
		if precedes(s, other.Sighting) {
			return other.Start
		}
	}
	return peer.Start{}
}

// alternated reports whether the node has run as a, b, a and b, in this order.
//
// A sighting counts only if its handshake began after the previous one had ended. The order of arrival is not enough,
// because a greeting of a start that has ended can arrive after greetings of the next start.
func (h *history) alternated(a, b peer.StartValue) bool {
	var count int
	var previous time.Time
	for _, s := range h.sightings {
		if s.Start.Value == a && !s.Earliest.Before(previous) {
			count++
			previous = s.Latest
			a, b = b, a
		}
	}
	return count >= alternations
}

// isOlderCopy reports whether older has recently run beside s, and has run longer.
func (h *history) isOlderCopy(older, s *start) bool {
	isRecent := time.Since(older.Latest) < maxEvidenceAge
	if !isRecent || !precedes(older.Sighting, s.Sighting) {
		return false
	}
	return h.alternated(older.Start.Value, s.Start.Value) || h.alternated(s.Start.Value, older.Start.Value)
}

// duplicate names a start that must be fenced, and the copy that stays.
type duplicate struct {
	later start
	older peer.Sighting
}

// duplicates returns the starts that may still run and have an older copy. A copy that is itself to be fenced displaces
// no other start, or a restart of the original would get both machines fenced.
func (h *history) duplicates() (found []duplicate) {
	stays := func(s *start) bool {
		return !slices.ContainsFunc(h.starts, func(older *start) bool { return h.isOlderCopy(older, s) })
	}
	for _, s := range h.starts {
		i := slices.IndexFunc(h.starts, func(older *start) bool { return h.isOlderCopy(older, s) && stays(older) })
		if i >= 0 && s.reachability != disconnected {
			found = append(found, duplicate{later: *s, older: h.starts[i].Sighting})
		}
	}
	return found
}

// isSettled reports whether at most one start may still run, and that start has no older copy.
func (h *history) isSettled() bool { return len(h.candidates()) < 2 && len(h.duplicates()) == 0 }
