package integration

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"stellar.io/stellar/internal/testx/need"
	"stellar.io/stellar/internal/testx/wait"
)

// notifications makes the test the systemd of the machine's next agent. The returned function reads the agent's
// messages up to the next READY=1 or STOPPING=1, and returns that message.
func (m *node) notifications() (next func() string) {
	path := filepath.Join(m.dir, "notify.sock")
	systemd, err := net.ListenPacket("unixgram", path)
	if err != nil {
		m.t.Fatal(err)
	}
	m.t.Cleanup(func() {
		if err := systemd.Close(); err != nil {
			m.t.Error(err)
		}
	})
	m.agentEnv = append(m.agentEnv, "NOTIFY_SOCKET="+path)
	return func() string {
		buffer := make([]byte, 1024)
		for {
			deadlineErr := systemd.SetDeadline(time.Now().Add(wait.Timeout))
			length, _, err := systemd.ReadFrom(buffer)
			if err := errors.Join(deadlineErr, err); err != nil {
				m.t.Fatal(err)
			}
			if message := string(buffer[:length]); message == "READY=1" || message == "STOPPING=1" {
				return message
			}
		}
	}
}

// TestRestartIsNoStop checks that systemd hears STOPPING=1 only from a process that exits.
func TestRestartIsNoStop(t *testing.T) {
	t.Parallel()
	m := newJourney(t).newNode(nodeOptions{})
	m.atPublic(1)
	next := m.notifications()
	expect := func(want, when string) {
		t.Helper()
		if got := next(); got != want {
			t.Fatalf("%s, systemd hears %s, want %s", when, got, want)
		}
	}
	m.startAgent()
	expect("READY=1", "at the start")
	m.cli("cluster", "init")
	m.cli("agent", "reset", "--yes")
	expect("READY=1", "after a reset")
	m.systemctl("stop")
	expect("STOPPING=1", "after SIGTERM")
}

// TestCommandWaitsForStart: a command that is typed as soon as the agent's process runs succeeds.
func TestCommandWaitsForStart(t *testing.T) {
	t.Parallel()
	need.Root(t)
	n := startNode(t, nodeOptions{noAgent: true})
	for _, flags := range [][]string{{"--init"}, nil} {
		n.launch(flags...)
		n.eventually("the process runs", func() error {
			_, err := os.Stat(filepath.Join(n.dir, "run", "stellar.sock.running"))
			return err
		})
		n.cli("cluster", "token", "create", "--timeout", quiet.String())
		if err := n.stopAgent(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
	}
	n.refuses(3, "no agent at", "node", "ls")
}
