package engine

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"stellar.io/stellar/internal/base/input"
)

func TestRereadableRefusesLargeFiles(t *testing.T) {
	t.Parallel()
	const limit = 8
	large := filepath.Join(t.TempDir(), "compose.yaml")
	if err := os.WriteFile(large, make([]byte, limit+1), 0o600); err != nil {
		t.Fatal(err)
	}
	endless, err := os.Open("/dev/zero")
	if err != nil {
		t.Fatal(err)
	}
	defer endless.Close()
	env := &Env{Stdin: endless}
	for _, path := range []string{large, "/dev/zero", "-"} {
		if _, err := env.Rereadable(path, limit); !errors.Is(err, input.ErrContent) {
			t.Errorf("%s: %v", path, err)
		}
	}
	for _, path := range []string{large, large + ".missing"} {
		if got, err := env.Rereadable(path, limit+1); got != path || err != nil {
			t.Errorf("%s: got %q, %v; want the same path", path, got, err)
		}
	}
}
