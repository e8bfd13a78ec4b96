package node

import (
	"context"
	"net"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"stellar.io/stellar/internal/base/config"
	"stellar.io/stellar/internal/base/hostport"
	"stellar.io/stellar/internal/testx/wait"
)

// TestNotify: systemd hears READY once the API serves, WATCHDOG while the node
// makes progress, STOPPING at the end.
func TestNotify(t *testing.T) { testNotify(t, 300*time.Millisecond, 3) }

// TestWatchdogIsFedAtOnce checks that the first WATCHDOG does not wait for the interval. systemd's timer keeps running
// while the node restarts inside its process, as it does to join another cluster.
func TestWatchdogIsFedAtOnce(t *testing.T) { testNotify(t, 24*time.Hour, 1) }

func testNotify(t *testing.T, watchdog time.Duration, keepAlives int) {
	dir := t.TempDir()
	sock := filepath.Join(dir, "notify")
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: sock, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	t.Setenv("NOTIFY_SOCKET", sock)
	t.Setenv("WATCHDOG_USEC", strconv.FormatInt(watchdog.Microseconds(), 10))

	cfg := config.DefaultConfig()
	cfg.DataDir, cfg.RunDir, cfg.NodeName, cfg.MetricsListen = filepath.Join(dir, "data"), dir, "a", hostport.Local{}
	cfg.DataDir = dir
	n, err := New(Options{Config: cfg})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- n.Run(ctx) }()

	next := func() string {
		t.Helper()
		buf := make([]byte, 256)
		if err := conn.SetReadDeadline(time.Now().Add(wait.Timeout)); err != nil {
			t.Fatal(err)
		}
		size, err := conn.Read(buf)
		if err != nil {
			t.Fatalf("nothing was said: %v", err)
		}
		return string(buf[:size])
	}
	if said := next(); said != "READY=1" {
		t.Errorf("first %q, want READY=1", said)
	}
	if c, err := net.Dial("unix", cfg.SocketPath()); err != nil {
		t.Errorf("ready without an API: %v", err)
	} else {
		c.Close()
	}
	for range keepAlives {
		if said := next(); said != "WATCHDOG=1" {
			t.Errorf("then %q, want WATCHDOG=1", said)
		}
	}
	stop()
	for said := ""; !strings.Contains(said, "STOPPING=1"); {
		said = next()
	}
	if err := <-ended; err != nil {
		t.Errorf("Run: %v", err)
	}
}
