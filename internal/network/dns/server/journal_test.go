package server

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A state file and the lines of its journal, as a released server writes them. The first line renames web-0 to r1 and
// removes web-1. The others rename r1 to r2, and r2 to r3.
const (
	journaledZone = `{"whole":true,"done":true,"settings":{"listen":"172.16.0.1","clients":null,"node":"","forwarded":null},` +
		`"networks":[{"name":"default","prefix":"172.16.0.0/16"}],"machines":null,"records":[],"ipv6":{},"snapshot":"F35RT6RJOMFQSKP3FHO7QLPJGC","monitor":{},` +
		`"hosts":[{"addr":"172.16.0.2","network":"default","node":"0000000000000000000000000000000a","name":"web-0","owner":"default/web-0"}
,{"addr":"172.16.0.3","network":"default","node":"0000000000000000000000000000000a","name":"web-1","owner":"default/web-1"}
]}`
	journalLine1 = `{"snapshot":"F35RT6RJOMFQSKP3FHO7QLPJGC","seq":1,"networks":null,"machines":null,` +
		`"hosts":[{"addr":"172.16.0.2","network":"default","node":"0000000000000000000000000000000a","name":"r1","owner":"default/web-0"}],` +
		`"gone":["172.16.0.3"],"records":null}` + "\n"
	journalLine2 = `{"snapshot":"F35RT6RJOMFQSKP3FHO7QLPJGC","seq":2,"networks":null,"machines":null,` +
		`"hosts":[{"addr":"172.16.0.2","network":"default","node":"0000000000000000000000000000000a","name":"r2","owner":"default/web-0"}],` +
		`"records":null}` + "\n"
	journalLine3 = `{"snapshot":"F35RT6RJOMFQSKP3FHO7QLPJGC","seq":3,"networks":null,"machines":null,` +
		`"hosts":[{"addr":"172.16.0.2","network":"default","node":"0000000000000000000000000000000a","name":"r3","owner":"default/web-0"}],` +
		`"records":null}` + "\n"
)

func hostNames(s *Server) string {
	var names []string
	for _, h := range s.zone.All().Hosts {
		names = append(names, h.Name)
	}
	return strings.Join(names, " ")
}

// TestReleasedJournal checks that a journal applies up to its first missing entry, and that a save replaces the journal
// without losing a name.
func TestReleasedJournal(t *testing.T) {
	t.Parallel()
	const intact = journalLine1 + journalLine2 + journalLine3
	for _, tt := range []struct{ name, zone, journal, want string }{
		{"intact", journaledZone, intact, "r3"},
		{"torn", journaledZone, journalLine1 + journalLine2 + journalLine3[:40], "r2"},
		{"zeroed", journaledZone, journalLine1 + strings.Repeat("\x00", len(journalLine2)) + journalLine3, "r1"},
		{"lost", journaledZone, journalLine1 + journalLine3, "r1"},
		{"reordered", journaledZone, journalLine2 + journalLine1 + journalLine3, "web-0 web-1"},
		{"of another state file", releasedZone, intact, "db"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			cfg := Config{StateFile: filepath.Join(t.TempDir(), "zone.json")}
			journal := JournalOf(cfg.StateFile)
			if err := errors.Join(os.WriteFile(cfg.StateFile, []byte(tt.zone), 0o600), os.WriteFile(journal, []byte(tt.journal), 0o600)); err != nil {
				t.Fatal(err)
			}
			s := New(cfg)
			if got := hostNames(s); got != tt.want {
				t.Errorf("names %q, want %q", got, tt.want)
			}
			if err := s.Save(); err != nil {
				t.Fatal(err)
			}
			if _, err := os.Stat(journal); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("the journal is left after a save: %v", err)
			}
			if got := hostNames(New(cfg)); got != tt.want {
				t.Errorf("names after a save %q, want %q", got, tt.want)
			}
		})
	}
}
