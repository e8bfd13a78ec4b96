package server

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/internal/base/atomicfile"
	"stellar.io/stellar/internal/network/dns/zone"
)

// journaled returns a server with a snapshot, and a journal that adds the records r1, r2 and r3.
func journaled(t *testing.T) *Server {
	t.Helper()
	s := New(Config{StateFile: filepath.Join(t.TempDir(), "zone.json")})
	u := someZone().All()
	u.Settings, u.Records = &zone.Settings{Listen: addr("172.16.0.1")}, nil
	s.Apply(u)
	if err := s.Save(); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"r1", "r2", "r3"} {
		if !addRecord(s, name) {
			t.Fatalf("%s is not in the journal", name)
		}
	}
	return s
}

func addRecord(s *Server, name string) (appended bool) {
	full := name + "." + zone.Domain
	s.Apply(zone.Update{ChangedRecords: map[string][]zone.Record{full: {{Name: full, Addr: addr("192.0.2.7")}}}})
	return s.AppendChanges()
}

// savedRecords returns the names of the records that the server's successor would have.
func savedRecords(s *Server) string {
	var names []string
	for _, r := range New(s.cfg).zone.All().Records {
		names = append(names, strings.TrimSuffix(r.Name, "."+zone.Domain))
	}
	return strings.Join(names, " ")
}

func editFile(t *testing.T, path string, edit func([]byte) []byte) {
	t.Helper()
	data, err := os.ReadFile(path)
	if err == nil {
		err = atomicfile.Write(path, edit(data), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// TestDamagedJournal: the zone is as it was before the first entry that is missing.
func TestDamagedJournal(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name string
		edit func(l [][]byte) []byte
		want string
	}{
		{"intact", func(l [][]byte) []byte { return slices.Concat(l...) }, "r1 r2 r3"},
		{"torn", func(l [][]byte) []byte { return slices.Concat(l[0], l[1], l[2][:40]) }, "r1 r2"},
		{"zeroed", func(l [][]byte) []byte { return slices.Concat(l[0], make([]byte, len(l[1])), l[2]) }, "r1"},
		{"lost", func(l [][]byte) []byte { return slices.Concat(l[0], l[2]) }, "r1"},
		{"reordered", func(l [][]byte) []byte { return slices.Concat(l[1], l[0], l[2]) }, ""},
	} {
		s := journaled(t)
		editFile(t, JournalOf(s.cfg.StateFile), func(data []byte) []byte { return tt.edit(bytes.SplitAfter(data, []byte("\n"))) })
		if got := savedRecords(s); got != tt.want {
			t.Errorf("%s: records %q, want %q", tt.name, got, tt.want)
		}
	}
}

// TestJournalOfAnotherSnapshot: an earlier release, or the process before, has replaced the snapshot.
func TestJournalOfAnotherSnapshot(t *testing.T) {
	t.Parallel()
	s := journaled(t)
	editFile(t, s.cfg.StateFile, func([]byte) []byte { return []byte(releasedZone) })
	if got := savedRecords(s); got != "away" {
		t.Errorf("records: %q", got)
	}
	if addRecord(s, "r4") {
		t.Error("a change went to a journal that nobody reads")
	}
}

// TestJournalEnds: what the journal cannot hold leads to a snapshot that has all.
func TestJournalEnds(t *testing.T) {
	t.Parallel()
	for name, cause := range map[string]func(*Server) error{
		"removed": func(s *Server) error { return os.Remove(JournalOf(s.cfg.StateFile)) },
		"full": func(s *Server) error {
			for i := 0; i < 100 && addRecord(s, "r1"); i++ {
			}
			return nil
		},
		"other settings": func(s *Server) error { s.set(&zone.Settings{Listen: addr("172.16.4.1")}); return nil },
		"a dead machine": func(s *Server) error { s.zone.SetPeers(nil); return nil },
	} {
		s := journaled(t)
		if err := cause(s); err != nil || addRecord(s, "r4") || addRecord(s, "r5") {
			t.Errorf("%s: the journal goes on: %v", name, err)
		}
		if err := s.Save(); err != nil || !addRecord(s, "r6") {
			t.Errorf("%s: no new journal: %v", name, err)
		}
		if got := savedRecords(s); got != "r1 r2 r3 r4 r5 r6" {
			t.Errorf("%s: records %q", name, got)
		}
	}
}
