// Package ssh runs shell scripts on another machine through the system's ssh client.
//
// A Session is one connection and one remote sh, so ssh and sudo each ask for a password at most
// once. Scripts, arguments and input travel on standard input: the login shell sees one constant
// command, and no process list shows them. Replies are framed by a random word, which separates them
// from the output of rc files. Everything that a Session returns is the remote's text: escape it
// before it reaches a terminal.
//
// The package runs in the CLI. Start reading at session.go.
package ssh

import (
	"bufio"
	"context"
	"crypto/rand"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/base/chans"
)

//go:embed serve.sh
var serve string

// boot is a script that runs the first line of its input. When single-quoted, it is parsed the same way by sh, csh and
// fish.
const boot = `read -r s && eval "$(printf %b "$s")"`

const (
	maxReply = 4 << 20 // bytes
	// closeTimeout is how long Close waits for the remote shell to clean up.
	closeTimeout = 5 * time.Second
)

// Config describes a connection.
type Config struct {
	Destination string   // user@host, an alias, or ssh://user@host:port
	Options     []string // for ssh -o
	// Stderr receives each line of ssh's standard error, on another goroutine; nil discards them.
	// Prompts go to the terminal directly.
	Stderr func(line string)
	// Password returns the password for the remote sudo. retry is true after a wrong one.
	Password func(retry bool) (string, error)
}

// Session is a shell on the remote machine. It is not safe for concurrent use. After an error that
// is not an *ExitError, only Close works.
type Session struct {
	// Client and Server are the two ends of the connection as the remote sees them; zero if unknown.
	Client, Server netip.Addr

	cfg    Config
	user   invoker
	mark   string
	root   bool
	broken error

	process *os.Process
	stdin   io.WriteCloser
	stdout  *os.File
	lines   *bufio.Scanner
	stderr  *lineWriter
	exited  chan struct{}
}

// ExitError is returned when a script fails.
type ExitError struct {
	Status int
	Stderr string
}

// Error returns the last lines of the script's standard error.
func (e *ExitError) Error() string {
	if text := lastLines(e.Stderr, 8); text != "" {
		return text
	}
	return fmt.Sprintf("exit status %d", e.Status)
}

// Dial connects and starts the remote shell. Under sudo, ssh runs as the user who typed the
// command. ctx bounds only the call.
func Dial(ctx context.Context, cfg Config) (*Session, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	user, err := findInvoker()
	if err != nil {
		return nil, err
	}
	s := &Session{cfg: cfg, user: user, mark: rand.Text(), stderr: &lineWriter{emit: cfg.Stderr}, exited: make(chan struct{})}
	if err := s.start(); err != nil {
		return nil, err
	}
	if err := s.exchange(ctx, s.handshake); err != nil {
		s.Close()
		if e, ok := errors.AsType[*api.Error](err); ok && e.Hint == "" {
			err = e.WithHint(fmt.Sprintf("`ssh %s` must give a shell%s", cfg.Destination, user.suffix()))
		}
		return nil, err
	}
	return s, nil
}

func (s *Session) start() error {
	cmd := s.user.command(context.Background(), append(s.cfg.arguments(), "sh -c "+shellescape.Quote(boot))...)
	if errors.Is(cmd.Err, exec.ErrNotFound) {
		return api.Errorf(api.CodeNotFound, "ssh is not installed").WithHint("on Debian: apt install openssh-client")
	}
	// Avoid StdoutPipe, because Wait would close that pipe before the last reply is read.
	stdout, w, err := os.Pipe()
	if err != nil {
		return err
	}
	defer func() { _ = w.Close() }() // ssh has its own copy
	// A ControlPersist master keeps stderr open after ssh has exited.
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = w, s.stderr, time.Second
	if s.stdin, err = cmd.StdinPipe(); err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return errors.Join(fmt.Errorf("start ssh: %w", err), stdout.Close())
	}
	s.process, s.stdout, s.lines = cmd.Process, stdout, bufio.NewScanner(stdout)
	s.lines.Buffer(nil, maxReply)
	go func() {
		defer close(s.exited)
		_ = cmd.Wait() // the replies and stderr tell what has failed
		s.stderr.flush()
	}()
	return nil
}

// handshake sends serve.sh to the remote shell, and waits until the script reports that it is ready.
func (s *Session) handshake() error {
	s.send(strings.NewReader(oneLine("mark="+s.mark+" boot="+shellescape.Quote(boot)+"\n"+serve) + "\n"))
	_, words, err := s.receive()
	if err != nil {
		return err
	}
	if len(words) < 2 || words[0] != "ready" {
		return s.protocolError()
	}
	s.root = words[1] == "0"
	if len(words) == 6 && !s.Client.IsValid() { // sudo drops SSH_CONNECTION
		s.Client, _ = netip.ParseAddr(words[2]) // zero if invalid
		s.Server, _ = netip.ParseAddr(words[4]) // zero if invalid
	}
	return nil
}

// Destination returns the destination as the user typed it.
func (s *Session) Destination() string { return s.cfg.Destination }

// Sudo makes all later scripts run as root. It does nothing if they already do.
func (s *Session) Sudo(ctx context.Context) error {
	if s.root {
		return nil
	}
	s.send(strings.NewReader(s.mark + " sudo\n"))
	for retry := false; ; retry = true {
		var text string
		var words []string
		if err := s.exchange(ctx, func() (err error) { text, words, err = s.receive(); return err }); err != nil {
			return err
		}
		switch strings.Join(words, " ") {
		case "root":
			return s.exchange(ctx, s.handshake)
		case "password":
			password, err := s.cfg.Password(retry)
			if err != nil {
				s.broken = err
				return err
			}
			s.send(strings.NewReader(password + "\n"))
			continue
		case "exit 127":
			text = "sudo is not installed"
		}
		s.broken = api.Errorf(api.CodeDenied, "cannot become root on %s: %s", s.cfg.Destination, lastLines(text, 2)).
			WithHint("log in as root, or as a user who may use sudo")
		return s.broken
	}
}

// Run runs a script under `set -e`, with args as $1, $2, …, and returns its standard output.
// $tmp is a private directory. When the session ends, in whatever way, the remote runs the script
// $tmp/atexit if there is one, and deletes $tmp.
func (s *Session) Run(ctx context.Context, script string, args ...string) (string, error) {
	return s.RunInput(ctx, strings.NewReader(""), 0, script, args...)
}

// RunInput is Run with size bytes of input as the script's standard input.
func (s *Session) RunInput(ctx context.Context, input io.Reader, size int64, script string, args ...string) (string, error) {
	prelude := "set --"
	for _, arg := range args {
		prelude += " " + shellescape.Quote(arg)
	}
	request := fmt.Sprintf("%s %d %s\n", s.mark, size, oneLine(prelude+"\n"+script))
	var stdout string
	var exit ExitError
	err := s.exchange(ctx, func() (err error) {
		s.send(strings.NewReader(request))
		limited := &io.LimitedReader{R: input, N: size}
		if s.send(limited) && limited.N > 0 {
			return fmt.Errorf("send to %s: the input ends %d bytes early", s.cfg.Destination, limited.N)
		}
		var words []string
		if stdout, words, err = s.receive(); err != nil {
			return err
		}
		if len(words) != 2 || words[0] != "exit" {
			return s.protocolError()
		}
		if exit.Status, err = strconv.Atoi(words[1]); err != nil {
			return s.protocolError()
		}
		exit.Stderr, _, err = s.receive()
		return err
	})
	switch {
	case err != nil:
		return "", err
	case exit.Status != 0:
		return stdout, &exit
	}
	return stdout, nil
}

// exchange runs a function that does blocking I/O, and returns early if ctx ends. In that case the function keeps
// running until Close unblocks it.
func (s *Session) exchange(ctx context.Context, do func() error) error {
	if s.broken != nil {
		return s.broken
	}
	_, s.broken = chans.Await(ctx, func() (struct{}, error) { return struct{}{}, do() })
	if s.broken != nil && ctx.Err() != nil { // Ctrl-C also ends ssh
		s.broken = ctx.Err()
	}
	return s.broken
}

// send reports whether all of r was written. If not, it closes ssh's input, so that the next
// receive fails with ssh's own message.
func (s *Session) send(r io.Reader) bool {
	_, err := io.Copy(s.stdin, r)
	if err != nil {
		_ = s.stdin.Close() // it may be closed already
	}
	return err == nil
}

// receive reads up to the next line that starts with the session's marker. It returns the text before that line and the
// words after the marker.
func (s *Session) receive() (text string, words []string, err error) {
	var lines []string
	for size := 0; s.lines.Scan(); {
		line := s.lines.Text()
		if rest, ok := strings.CutPrefix(line, s.mark+" "); ok {
			return strings.Join(lines, "\n"), strings.Fields(rest), nil
		}
		size += len(line) + 1
		if size > maxReply {
			return "", nil, s.protocolError()
		}
		lines = append(lines, line)
	}
	if s.lines.Err() != nil {
		return "", nil, s.protocolError()
	}
	<-s.exited
	reason := s.stderr.last
	if reason == "" { // The account may use nologin or a forced command.
		reason = lastLines("connection closed\n"+strings.Join(lines, "\n"), 1)
	}
	return "", nil, api.Errorf(api.CodeInternal, "ssh to %s failed: %s", s.cfg.Destination, reason)
}

func (s *Session) protocolError() error {
	return api.Errorf(api.CodeInternal, "unexpected output from the shell on %s", s.cfg.Destination)
}

// HostName returns the host that ssh's configuration gives for the destination; "" if unknown.
func (s *Session) HostName(ctx context.Context) string {
	out, _ := s.user.command(ctx, append([]string{"-G"}, s.cfg.arguments()...)...).Output() // empty after an error
	for line := range strings.Lines(string(out)) {
		if host, ok := strings.CutPrefix(line, "hostname "); ok {
			return strings.TrimSpace(host)
		}
	}
	return ""
}

// Close ends the session and waits for ssh. A script that still runs on the remote runs to its end.
func (s *Session) Close() {
	_ = s.stdin.Close() // it may be closed already
	select {
	case <-s.exited:
	case <-time.After(closeTimeout):
		_ = s.process.Kill() // fails if ssh has just exited
		<-s.exited
	}
	_ = s.stdout.Close() // nothing more is read
}
