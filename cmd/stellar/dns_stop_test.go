package main

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/linux/procfs"
	"stellar.io/stellar/internal/testx/wait"
)

// The agent was given --address, which `agent cleanup` does not know.
func TestStopDNSFindsTheServerByItsDataDirectory(t *testing.T) {
	t.Parallel()
	cfg := config.DefaultConfig()
	cfg.DataDir, cfg.RunDir = t.TempDir(), t.TempDir()
	zone, socket := filepath.Join(cfg.DataDir, dnsDir, dnsZone), filepath.Join(cfg.RunDir, "other.sock")
	if err := os.Mkdir(filepath.Dir(zone), 0o700); err != nil {
		t.Fatal(err)
	}
	server := exec.Command("stellar", "dns", "serve", "--socket", socket, "--state", zone) // testscript's
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = server.Process.Kill(), server.Wait() })
	wait.Until(t, "the server listens", func() error {
		_, err := os.Lstat(socket)
		return err
	})
	if err := errors.Join(os.WriteFile(zone, nil, 0o600), os.WriteFile(zone+".journal", nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	if err := stopDNS(t.Context(), cfg); err != nil {
		t.Fatal(err)
	}
	if _, err := procfs.ReadLive(server.Process.Pid); err == nil {
		t.Error("the server still runs")
	}
	if left, err := filepath.Glob(zone + "*"); err != nil || len(left) > 0 {
		t.Errorf("the saved zone is still there: %v, %v", left, err)
	}
}
