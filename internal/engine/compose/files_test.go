package compose

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestIsOverride(t *testing.T) {
	t.Parallel()
	const override = OverrideHeader + "services: {}\n"
	for text, want := range map[string]bool{override: true, "\ufeff" + strings.ReplaceAll(override, "\n", "\r\n"): true, "services: {}\n": false} {
		path := filepath.Join(t.TempDir(), "compose.override.yaml")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if IsOverride(path) != want {
			t.Errorf("%.30q: want %t", text, want)
		}
	}
}
