package integration

import (
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
)

// checkWithoutDockerd stops dockerd, runs `stellar check`, and starts dockerd again. Meanwhile Docker's socket accepts
// connections, as under systemd, where each connection would start dockerd.
func (b *adoptionBed) checkWithoutDockerd() composeResult {
	b.t.Helper()
	b.daemon.stop(syscall.SIGTERM)
	defer b.daemon.start(b.node)
	if err := os.RemoveAll(b.daemon.socket()); err != nil {
		b.t.Fatal(err)
	}
	listener, err := net.Listen("unix", b.daemon.socket())
	if err != nil {
		b.t.Fatal(err)
	}
	var connections atomic.Int64
	var accepting sync.WaitGroup
	accepting.Go(func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			connections.Add(1)
			_ = conn.Close() // Nothing was written.
		}
	})
	cmd := b.command("/", binary, "check", "-o", "json")
	cmd.Env = append(cmd.Env, "DOCKER_HOST=unix://"+b.daemon.socket())
	result := b.output(cmd)
	if err := listener.Close(); err != nil {
		b.t.Error(err)
	}
	accepting.Wait()
	if connections.Load() > 0 {
		b.t.Errorf("check has connected to the socket of the stopped dockerd: %v", result)
	}
	return result
}

// checkFailsWithoutDockerd expects a machine with a managed and a connected network of earlier steps.
func (b *adoptionBed) checkFailsWithoutDockerd() {
	wantOutput(b.t, b.checkWithoutDockerd(), 5, `"docker-down"`, "hangup_default", "saved_default")
	if out := b.checkOutput(); strings.Contains(out, "dockerd does not run") {
		b.t.Errorf("the finding remains although dockerd runs:\n%s", out)
	}
}
