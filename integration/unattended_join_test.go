//go:build release

package integration

import (
	"bufio"
	"errors"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"

	"stellar.io/stellar/internal/testx/wait"
)

// scriptCommand returns a shell in which `stellar` calls the machine's agent.
func (m *node) scriptCommand(script string) *exec.Cmd {
	cmd := exec.CommandContext(m.t.Context(), "sh", "-c", `stellar() { "$0" --timeout `+wait.Timeout.String()+` "$@"; }; `+script, binary)
	cmd.Env = append(os.Environ(), raceOptions, m.addressEnv())
	return cmd
}

// TestShortLivedMachines joins a machine before the server is up, destroys that machine, and follows the hint that the
// next machine gets from the full range.
func TestShortLivedMachines(t *testing.T) {
	t.Parallel()
	j := newJourney(t)
	server, first, second := j.add(nil), j.add(nil), j.add(nil)
	server.cli("cluster", "init", "--network", "10.120.0.0/24", "--subnet-prefix", "25")
	join := first.scriptCommand("stellar cluster join 192.0.2.1 --token-file - --wait")
	join.Stdin = strings.NewReader(server.token())
	server.systemctl("stop")
	pipe, err := join.StderrPipe()
	if err := errors.Join(err, join.Start()); err != nil {
		t.Fatal(err)
	}
	stderr := bufio.NewReader(pipe)
	if line, err := stderr.ReadString('\n'); !strings.HasPrefix(line, "waiting for the server") {
		t.Fatalf("without a server, the join prints %q, %v", line, err)
	}
	server.systemctl("start")
	rest, err := io.ReadAll(stderr)
	if err := errors.Join(err, join.Wait()); err != nil {
		t.Fatalf("join: %v: %s", err, rest)
	}

	first.powerOff()
	server.eventually("the machine is lost", func() error {
		if nodes := server.cli("node", "ls"); !strings.Contains(nodes, " lost") {
			return errors.New(nodes)
		}
		return nil
	})
	remedy := "stellar node rm " + first.name + " --force --dead"
	joinSecond := []string{"cluster", "join", "192.0.2.1", "--wait", "--token-file", writeConfig(t, server.token())}
	second.refuses(7, remedy, joinSecond...)
	j.follows(server, remedy)
	second.cli(joinSecond...)
}
