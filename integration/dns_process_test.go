package integration

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
)

// TestNamesProcessEnds: where Stellar's directories are removed its DNS server ends, and so does one
// that waited for its place.
func TestNamesProcessEnds(t *testing.T) {
	t.Parallel()
	need.Root(t)
	dir := t.TempDir()
	socket := filepath.Join(dir, "run", "dns.sock")
	if err := os.Mkdir(filepath.Dir(socket), 0o700); err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{}, 2)
	for range 2 {
		cmd := exec.Command(binary, "dns", "serve", "--socket", socket, "--state", filepath.Join(dir, "zone.json"))
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = cmd.Process.Kill() })
		go func() { _ = cmd.Wait(); ended <- struct{}{} }()
		wait.Until(t, "the server listens", func() error {
			_, err := os.Lstat(socket)
			return err
		})
	}
	time.Sleep(200 * time.Millisecond) // for the second to wait
	// In one step: between RemoveAll's unlink and rmdir the second server could bind the socket.
	if err := os.Rename(filepath.Dir(socket), filepath.Join(dir, "removed")); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		select {
		case <-ended:
		case <-time.After(wait.Timeout):
			t.Fatal("one lives on")
		}
	}
}
