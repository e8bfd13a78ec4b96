package integration

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

// TestNamesProcessEnds: where Stellar's directories are removed its DNS server ends, and so does one
// that waited for its place.
func TestNamesProcessEnds(t *testing.T) {
	t.Parallel()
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
		for end := time.Now().Add(quiet); ; time.Sleep(10 * time.Millisecond) {
			if _, err := os.Lstat(socket); err == nil {
				break
			}
			if time.Now().After(end) {
				t.Fatal("it does not listen")
			}
		}
	}
	time.Sleep(200 * time.Millisecond) // for the second to wait
	if err := os.RemoveAll(filepath.Dir(socket)); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		select {
		case <-ended:
		case <-time.After(5 * time.Second):
			t.Fatal("one lives on")
		}
	}
}
