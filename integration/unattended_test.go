package integration

import (
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"stellar.io/stellar/internal/testx/wait"
)

// playbookTask is the part of an Ansible task that the manual's playbook uses.
type playbookTask struct {
	Command, Shell, Register, When string
	Copy, Apt                      map[string]string
	Args                           struct{ Stdin string }
	DelegateTo                     string `yaml:"delegate_to"`
	FailedWhen                     string `yaml:"failed_when"`
	ChangedWhen                    string `yaml:"changed_when"`
	NoLog                          bool   `yaml:"no_log"`
}

func manualPlaybook(t *testing.T) []playbookTask {
	t.Helper()
	page, err := os.ReadFile("../docs/operations/nodes.md")
	if err != nil {
		t.Fatal(err)
	}
	_, text, _ := strings.Cut(string(page), "  tasks:\n")
	text, _, _ = strings.Cut(text, "```")
	decoder := yaml.NewDecoder(strings.NewReader(text))
	decoder.KnownFields(true)
	var tasks []playbookTask
	if err := decoder.Decode(&tasks); err != nil {
		t.Fatal(err)
	}
	return tasks
}

// scriptCommand returns a shell in which `stellar` calls the machine's agent.
func (m *machine) scriptCommand(script string) *exec.Cmd {
	cmd := exec.CommandContext(m.t.Context(), "sh", "-c", `stellar() { "$0" --timeout `+wait.Timeout.String()+` "$@"; }; `+script, binary)
	cmd.Env = append(os.Environ(), raceOptions, m.addressEnv())
	return cmd
}

// runPlaybook runs the commands of the manual's playbook for a machine. It returns whether Ansible would report a
// change, and the output of the last task.
func (j *journey) runPlaybook(m *machine) (changed bool, output string) {
	j.t.Helper()
	conditions, variables := map[string]bool{"": true}, map[string]string{}
	for _, task := range manualPlaybook(j.t) {
		script := task.Command + task.Shell
		applies, known := conditions[task.When]
		if !known {
			j.t.Fatalf("unknown condition %q", task.When)
		}
		if script == "" || !applies {
			continue
		}
		cmd := m.scriptCommand(script)
		if task.DelegateTo != "" {
			cmd = j.server.scriptCommand(script)
		}
		var stderr strings.Builder
		cmd.Stdin, cmd.Stderr = strings.NewReader(variables[task.Args.Stdin]), &stderr
		stdout, err := cmd.Output()
		if err != nil && task.FailedWhen != "false" {
			j.t.Fatalf("%s: %v: %s", script, err, &stderr)
		}
		output, changed = string(stdout), changed || task.ChangedWhen != "false"
		conditions[task.Register+".rc != 0"] = err != nil
		variables["{{ "+task.Register+".stdout }}"] = output
	}
	return changed, output
}

// notifications makes the test the systemd of the machine's next agent. The returned function reads the agent's
// messages up to the next READY=1 or STOPPING=1, and returns that message.
func (m *machine) notifications() (next func() string) {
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
	m := newJourney(t).newMachine(nodeOptions{})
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
	m.cli("cluster", "init", "--yes")
	m.cli("agent", "reset", "--yes")
	expect("READY=1", "after a reset")
	m.systemctl("stop")
	expect("STOPPING=1", "after SIGTERM")
}

// TestPlaybook runs the manual's playbook for a new machine behind a NAT, for a member, and for a removed machine.
func TestPlaybook(t *testing.T) {
	j := newJourney(t)
	server, home := j.cluster()[0], j.add(j.newSite(10))
	for _, state := range []string{"new", "a member", "removed"} {
		if state == "removed" {
			server.cli("node", "rm", home.name, "--yes")
			home.awaitStatus("was removed")
		}
		changed, status := j.runPlaybook(home)
		if want := state != "a member"; changed != want {
			t.Errorf("on a machine that is %s, changed = %t, want %t", state, changed, want)
		}
		if !strings.Contains(strings.Join(strings.Fields(status), " "), "membership OK") {
			t.Errorf("on a machine that is %s, the playbook ends with:\n%s", state, status)
		}
	}
}
