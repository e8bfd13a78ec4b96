package startwatch

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"stellar.io/stellar/internal/engine"
)

// losesFirstRemoval acts as nerdctl does when containerd restarts a container during its removal: `rm --force` succeeds,
// and the container stays. The file $0 stands for the container.
const losesFirstRemoval = `case $1 in
container) [ -e "$0" ] && echo '[{"Id": "c", "Created": "2000-01-01T00:00:00Z"}]' || echo '[]' ;;
rm) if [ -s "$0" ]; then rm "$0"; else echo restarted >"$0"; fi ;;
esac`

func TestDiscardRepeatsLostRemoval(t *testing.T) {
	t.Parallel()
	container := filepath.Join(t.TempDir(), "container")
	if err := os.WriteFile(container, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	w := &Watch{cli: engine.Client{"sh", "-c", losesFirstRemoval, container}}
	if err := w.discard(t.Context(), "c"); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(container); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the container is still there: %v", err)
	}
}

// TestDiscardGivesUp checks that a container which cannot be removed leaves the time for the other containers.
func TestDiscardGivesUp(t *testing.T) {
	t.Parallel()
	const neverRemoves = `[ "$1" != container ] || echo '[{"Id": "c", "Created": "2000-01-01T00:00:00Z"}]'`
	ctx, cancel := context.WithTimeout(t.Context(), cleanupTimeout)
	defer cancel()
	w := &Watch{cli: engine.Client{"sh", "-c", neverRemoves, "sh"}}
	if err := w.discard(ctx, "c"); err == nil || ctx.Err() != nil {
		t.Errorf("got %v, want an error before the cleanup's time has run out", err)
	}
}
