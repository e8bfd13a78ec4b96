package server

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// TestSavedDeadMachine checks that a machine marked as dead in the state file of an earlier release is still considered
// dead after two restarts of the server.
func TestSavedDeadMachine(t *testing.T) {
	t.Parallel()
	cfg := Config{StateFile: filepath.Join(t.TempDir(), "zone.json")}
	old := `{"settings":{"listen":"172.16.0.1"},"machines":[{"id":"b","name":"beta","at":"192.0.2.2:9640"}],"silent":["b"]}`
	if err := os.WriteFile(cfg.StateFile, []byte(old), 0o600); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		s := New(cfg)
		if got := s.Status().Silent; !slices.Equal(got, []string{"beta"}) {
			t.Errorf("left out: %v", got)
		}
		if err := s.Save(); err != nil {
			t.Fatal(err)
		}
	}
}
