package duplicates

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"stellar.io/stellar/internal/cluster/peer"
)

// replay returns the history after a sequence of sightings. The starts A, B, C and so on began in this order, an hour
// apart. A word is a start's letter, with one of these suffixes or none:
//
//	late     the handshake began before all others
//	resumed  the start's uptime has fallen behind
//	restored the start has a later generation
//	gone     no sighting: the start no longer answers
//
// The word "pause" lets the evidence age.
func replay(sequence string) *history {
	starts := map[byte]peer.Start{}
	for _, letter := range []byte("ABCDEF") {
		s := peer.NewStart()
		s.Value = peer.StartValue{letter}
		starts[letter] = s
		time.Sleep(time.Hour)
	}
	h, first := &history{}, time.Now()
	for word := range strings.FieldsSeq(sequence) {
		time.Sleep(time.Millisecond)
		if word == "pause" {
			time.Sleep(maxEvidenceAge)
			continue
		}
		s := peer.Sighting{Peer: peer.Peer{Generation: 1, Start: starts[word[0]]}, Earliest: time.Now(), Latest: time.Now()}
		switch word[1:] {
		case "-late":
			s.Earliest = first
		case "-resumed":
			s.Start = peer.NewStart()
			s.Start.Value = peer.StartValue{word[0]}
			starts[word[0]] = s.Start
		case "-restored":
			s.Generation++
		case "-gone":
			h.find(s.Start.Value).reachability = disconnected
			continue
		}
		h.add(s)
	}
	return h
}

func TestDuplicates(t *testing.T) {
	t.Parallel()
	for _, test := range []struct{ name, sequence, fenced string }{
		{"a restart", "A A B B B", ""},
		{"quick restarts", "A B C D E F F", ""},
		{"a late greeting of the previous start", "A B A-late B", ""},
		{"reordered greetings of several starts", "A C B-late A-late C B-late C A-late C", ""},
		{"a rollback", "A B B A A A", ""},
		{"a rollback and a late greeting", "A B A B-late A", ""},
		{"a rollback and a restart", "A B A C C", ""},
		{"a single return of the later start", "B A B", ""},
		{"two snapshots in turn", "A B A-resumed B-resumed", ""},
		{"a return long after the older start has ended", "A B A pause B", ""},
		{"a restored server", "A B-restored A B-restored", ""},
		{"two copies", "A B A B", "B"},
		{"two copies that never answer together", "A B A-gone A B-gone B A-gone", "B"},
		{"the later copy is seen first", "B A B A", "B"},
		{"many handshakes in each turn", strings.Repeat("A ", 50) + strings.Repeat("B ", 50) + strings.Repeat("A ", 50) + "B", "B"},
		{"many turns", strings.Repeat("A B ", 50), "B"},
		{"two copies after restarts", "A B C D E F E F", "F"},
		{"three copies", "A B C A B C", "BC"},
		{"the original restarts", "A B A C B C B C", "B"},
		{"the later copy has ended", "A B A B B-gone", ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				h := replay(test.sequence)
				var fenced string
				for _, found := range h.duplicates() {
					fenced += fmt.Sprintf("%c", found.later.Start.Value[0])
				}
				if fenced != test.fenced {
					t.Errorf("%s fences %q, want %q", test.sequence, fenced, test.fenced)
				}
				if len(h.starts) > maxStarts || len(h.sightings) > maxSightings {
					t.Errorf("the history has %d starts and %d sightings", len(h.starts), len(h.sightings))
				}
			})
		})
	}
}

// TestHistorySettles: a comparison ends after a restart and after a fence, and goes on while a report is due.
func TestHistorySettles(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for sequence, want := range map[string]bool{
			"A B": false, "A B A-gone": true, "A B A B A-gone": false, "A B A B B-gone": true, "A B A B A-gone pause": true,
		} {
			if got := replay(sequence).isSettled(); got != want {
				t.Errorf("%s: settled is %t, want %t", sequence, got, want)
			}
		}
	})
}
