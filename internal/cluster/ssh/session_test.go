package ssh

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/testx/sshd"
	"stellar.io/stellar/internal/testx/wait"
)

// TestSession runs against the real sshd and sudo. It changes the environment, so nothing is parallel.
func TestSession(t *testing.T) {
	server := sshd.Start(t, sshd.Config{})
	for _, variable := range server.ClientEnv() {
		key, value, _ := strings.Cut(variable, "=")
		t.Setenv(key, value)
	}
	for _, test := range []struct {
		name string
		run  func(*testing.T, *sshd.Server)
	}{
		{"scripts", testScripts}, {"sudo with a password", testPassword}, {"cleanup", testCleanup},
		{"unknown host key", testHostKey}, {"under sudo", testUnderSudo}, {"sudo refuses", testRefusals},
	} {
		t.Run(test.name, func(t *testing.T) { test.run(t, server) })
	}
}

func dial(t *testing.T, cfg Config) *Session {
	t.Helper()
	s, err := Dial(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}

func mustRun(t *testing.T, s *Session, script string, args ...string) string {
	t.Helper()
	out, err := s.Run(t.Context(), script, args...)
	if err != nil {
		t.Fatalf("%s: %v", script, err)
	}
	return out
}

func testScripts(t *testing.T, _ *sshd.Server) {
	s := dial(t, Config{Destination: "root@remote", Options: []string{"RequestTTY=force", "RemoteCommand=tmux"}})
	if err := s.Sudo(t.Context()); err != nil || !s.Client.IsLoopback() || s.HostName(t.Context()) != "127.0.0.1" {
		t.Errorf("sudo as root: %v; client %s, host %q", err, s.Client, s.HostName(t.Context()))
	}
	args := []string{"", " a  b ", `it's "$(id)" \n \\ \c`, "two\nlines\n", "-n", "!*", "é"}
	if got, want := mustRun(t, s, `printf '<%s>' "$@"`, args...), "<"+strings.Join(args, "><")+">"; got != want {
		t.Errorf("arguments arrive as %q, want %q", got, want)
	}
	data := make([]byte, 1<<20)
	rand.Read(data)
	if got, err := s.RunInput(t.Context(), bytes.NewReader(data), int64(len(data)), "sha256sum"); err != nil || got != fmt.Sprintf("%x  -\n", sha256.Sum256(data)) {
		t.Errorf("checksum of the input: %q, %v", got, err)
	}
	// The script fails at its first error, and its unread input is no request.
	out, err := s.RunInput(t.Context(), bytes.NewReader(data), int64(len(data)), "echo out; echo why >&2; sh -c 'exit 3'; echo late")
	if exit, ok := errors.AsType[*ExitError](err); !ok || exit.Status != 3 || exit.Error() != "why" || out != "out\n" {
		t.Errorf("a failed script: %q, %#v", out, err)
	}
	if got := mustRun(t, s, "cat; echo next"); got != "next\n" {
		t.Errorf("the script after a failed one prints %q", got)
	}
	if _, err := s.Run(t.Context(), "yes | head -c 5000000"); err == nil || !strings.Contains(err.Error(), "unexpected output") {
		t.Errorf("an oversized reply: %v", err)
	}
	_ = s.process.Kill() // or Close would wait for it
}

func testPassword(t *testing.T, server *sshd.Server) {
	var retries []bool
	var stderr []string
	before := server.Connections()
	s := dial(t, Config{Destination: "prompted@remote", Stderr: func(line string) { stderr = append(stderr, line) }, Password: func(retry bool) (string, error) {
		retries = append(retries, retry)
		if !retry {
			return "a typo", nil
		}
		return sshd.Password, nil
	}})
	if got := mustRun(t, s, "id -un"); got != "prompted\n" {
		t.Errorf("beside the rc file's noise: %q", got)
	}
	if err := s.Sudo(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := mustRun(t, s, "id -un") + mustRun(t, s, "id -u"); got != "root\n0\n" || !s.Client.IsLoopback() {
		t.Errorf("after sudo: %q from %s", got, s.Client)
	}
	s.Close()
	if n := server.Connections() - before; n != 1 || !slices.Equal(retries, []bool{false, true}) || !slices.Contains(stderr, "rc\x1b[2J") {
		t.Errorf("%d connections, prompts %v, stderr %q", n, retries, stderr)
	}
}

// testRefusals deletes sudo, so it runs last.
func testRefusals(t *testing.T, server *sshd.Server) {
	refused := func(user, password, want string) {
		t.Helper()
		s := dial(t, Config{Destination: user + "@remote", Password: func(bool) (string, error) { return password, nil }})
		if err := s.Sudo(t.Context()); api.CodeOf(err) != api.CodeDenied || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", user, err, want)
		}
	}
	refused("prompted", "wrong", "3 incorrect password attempts")
	refused("guest", sshd.Password, "sudoers")
	if err := os.Remove(server.Path("/usr/bin/sudo")); err != nil {
		t.Fatal(err)
	}
	refused("admin", "", "sudo is not installed")
}

// testCleanup: the remote runs atexit and deletes its directory, also if ssh dies during a script.
func testCleanup(t *testing.T, server *sshd.Server) {
	s := dial(t, Config{Destination: "admin@remote"})
	if err := s.Sudo(t.Context()); err != nil {
		t.Fatal(err)
	}
	tmp := mustRun(t, s, `echo 'touch /run/cleaned' >"$tmp/atexit"; mkfifo /run/gate; printf %s "$tmp"`)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() {
		_, err := s.Run(ctx, "cat /run/gate; echo noise >&2; touch /run/finished")
		done <- err
	}()
	gate, err := os.OpenFile(server.Path("/run/gate"), os.O_WRONLY, 0) // returns once the script runs
	if err != nil {
		t.Fatal(err)
	}
	cancel()
	if err := <-done; !errors.Is(err, context.Canceled) {
		t.Errorf("an interrupted script: %v", err)
	}
	if err := errors.Join(s.process.Kill(), gate.Close()); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "the remote finishes the script and cleans up", func() error {
		if _, err := os.Stat(server.Path(tmp)); err == nil {
			return errors.New(tmp + " exists")
		}
		_, finished := os.Stat(server.Path("/run/finished"))
		_, cleaned := os.Stat(server.Path("/run/cleaned"))
		return errors.Join(finished, cleaned)
	})
}

func testHostKey(t *testing.T, _ *sshd.Server) {
	s, err := Dial(t.Context(), Config{Destination: "root@remote", Options: []string{"HostKeyAlias=another"}})
	if err == nil {
		s.Close()
	}
	if err == nil || !strings.Contains(err.Error(), "Host key verification failed") {
		t.Errorf("a host that is not in known_hosts: %v", err)
	}
}

// underSudo is what the user admin types. Only admin's ~/.ssh/config knows the Host, and only the
// agent has the key.
const underSudo = `eval "$(ssh-agent -s)" >/dev/null; trap 'kill $SSH_AGENT_PID' EXIT
ssh-add -q - <&3
sudo ` + envChild + `=1 /run/test -test.run '^TestChild$'`

const envChild = "STELLAR_TEST_SSH_CHILD"

func testUnderSudo(t *testing.T, server *sshd.Server) {
	const prepare = `cd /run/home/admin/.ssh
		grep -v Identit "$0/config" | sed 's|^UserKnownHostsFile.*|StrictHostKeyChecking yes|; s|^Host remote|Host mine\nUser guest|' >config
		cp "$0/known_hosts" .; chown admin *; chmod 600 *
		touch /run/test; mount --bind "$1" /run/test
		exec env -i HOME=/run/home/admin PATH=/usr/bin:/bin setpriv --reuid admin --regid admin --init-groups sh -ec "$2" 3<"$0/id"`
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	args := server.Enter("sh", "-ec", prepare, server.Dir, self, underSudo)
	if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil || !strings.Contains(string(out), "logged in as guest") {
		t.Errorf("%v\n%s", err, out)
	}
}

// TestChild is the program that testUnderSudo starts.
func TestChild(t *testing.T) {
	if os.Getenv(envChild) == "" {
		return
	}
	if os.Geteuid() != 0 || os.Getenv("SSH_AUTH_SOCK") != "" {
		t.Fatal("sudo has not made this root without an agent")
	}
	fmt.Println("logged in as", mustRun(t, dial(t, Config{Destination: "mine"}), "id -un"))
}
