package main

import (
	"bufio"
	"context"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"regexp"
	"strconv"
	"strings"
	"sync"

	"github.com/rogpeppe/go-internal/testscript"

	"stellar.io/stellar/internal/testx/wait"
)

// expireEnv makes the command's deadline pass when it gets SIGINT.
const expireEnv = "STELLAR_TEST_EXPIRE"

// scriptMain is the scripts' `stellar`.
func scriptMain() {
	if os.Getenv(expireEnv) == "" {
		main()
		return
	}
	ctx, _ := signal.NotifyContext(context.Background(), os.Interrupt)
	a := &app{stdin: os.Stdin, stdout: os.Stdout, stderr: os.Stderr, getenv: os.Getenv}
	os.Exit(a.main(expiring{ctx}, os.Args[1:]))
}

// expiring reports its cancellation as a passed deadline.
type expiring struct{ context.Context }

func (e expiring) Err() error {
	if e.Context.Err() == nil {
		return nil
	}
	return context.DeadlineExceeded
}

// Value hides the inner context, whose error derived contexts would otherwise inherit.
func (expiring) Value(any) any { return nil }

// runUpon runs a command that waits or follows, and acts once the command has got far enough,
// so that no script depends on the machine's speed:
//
//	upon TRIGGER ACTION CODE stellar ARG…
//
// TRIGGER is a pattern for a line of stdout or stderr, or polled:METHOD for the third call of
// the agent's method, by which the command has handled two answers. ACTION is interrupt (send
// SIGINT), expire (as if --timeout had passed) or start (the agent). CODE is the exit code.
func runUpon(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 4 {
		ts.Fatalf("usage: upon TRIGGER interrupt|expire|start CODE COMMAND…")
	}
	f, trigger, action := ts.Value(fakeKey{}).(*fakeAgent), args[0], args[1]
	want, err := strconv.Atoi(args[2])
	ts.Check(err)
	ctx, cancel := context.WithTimeout(context.Background(), wait.Timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, args[3], args[4:]...)
	for _, name := range []string{"STELLAR_ADDRESS", "TZ", "GORACE", "GOCOVERDIR"} {
		cmd.Env = append(cmd.Env, name+"="+ts.Getenv(name))
	}
	act := func() error { return cmd.Process.Signal(os.Interrupt) }
	switch action {
	case "interrupt":
	case "expire":
		cmd.Env = append(cmd.Env, expireEnv+"=1")
	case "start":
		act = f.start
	default:
		ts.Fatalf("upon: unknown action %q", action)
	}

	triggered := make(chan struct{})
	fire := sync.OnceFunc(func() { close(triggered) })
	onLine := func(string) {}
	if method, ok := strings.CutPrefix(trigger, "polled:"); ok {
		f.Once(method, func() { f.Once(method, func() { f.Once(method, fire) }) })
	} else {
		pattern, err := regexp.Compile(trigger)
		ts.Check(err)
		onLine = func(line string) {
			if pattern.MatchString(line) {
				fire()
			}
		}
	}

	ended := startWatched(ts, cmd, onLine)
	select {
	case <-triggered:
		err = act()
		<-ended
		ts.Check(err)
	case <-ended:
		ts.Fatalf("the command ended before %s", trigger)
	}
	if got := cmd.ProcessState.ExitCode(); got != want {
		ts.Fatalf("%s: exit code %d, want %d", strings.Join(args[3:], " "), got, want)
	}
}

// startWatched starts cmd with the script's stdout and stderr, and passes each line of both to
// onLine. The channel is closed when cmd has been waited for.
func startWatched(ts *testscript.TestScript, cmd *exec.Cmd, onLine func(string)) <-chan struct{} {
	stdout, err := cmd.StdoutPipe()
	ts.Check(err)
	stderr, err := cmd.StderrPipe()
	ts.Check(err)
	ts.Check(cmd.Start())
	var readers sync.WaitGroup
	for _, r := range []io.Reader{io.TeeReader(stdout, ts.Stdout()), io.TeeReader(stderr, ts.Stderr())} {
		readers.Go(func() {
			for lines := bufio.NewScanner(r); lines.Scan(); {
				onLine(lines.Text())
			}
		})
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		readers.Wait()
		_ = cmd.Wait() // the caller checks the exit code
	}()
	return ended
}
