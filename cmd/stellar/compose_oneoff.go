package main

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/runtime/compose"
)

// newOneOff returns what `run` asks for, nil for other verbs.
func (c *composeCmd) newOneOff(project string) *compose.OneOff {
	run := c.line.OneOff()
	if run == nil {
		return nil
	}
	var id [6]byte
	_, _ = rand.Read(id[:]) // it never fails
	run.Name = cmp.Or(run.Name, project+"-"+run.Service+"-run-"+hex.EncodeToString(id[:]))
	run.Terminal = isTerminal(c.app.stdin) && isTerminal(c.app.stdout) && c.interactive() &&
		!c.line.Switch("no-TTY") && !c.line.Switch("no-tty") && !c.line.Switch("detach")
	return run
}

func (c *composeCmd) interactive() bool {
	return c.line.Value("interactive") == "" || c.line.Switch("interactive")
}

// runOneOff creates and runs the container of `run`, and returns its exit code. `nerdctl compose run` needs a
// terminal, loses the exit code, and starts a second container for each dependency.
func (d *deployment) runOneOff(ctx context.Context) error {
	c := d.creation(d.oneOff.Service)
	c.Replicas = 1
	taken, err := d.client().Inspect(ctx, d.oneOff.Name)
	if len(taken) > 0 && taken[0].Name == d.oneOff.Name {
		return fmt.Errorf("the container name %s is in use", d.oneOff.Name)
	}
	if err = cmp.Or(err, d.runCreations(ctx, []compose.Creation{c}, "create", "--no-build", "--pull=missing", "--", c.Service)); err != nil {
		return err
	}
	created, err := d.client().Inspect(context.WithoutCancel(ctx), d.oneOff.Name)
	if err != nil || len(created) == 0 {
		return cmp.Or(err, fmt.Errorf("nerdctl has not created the container %s", d.oneOff.Name))
	}
	id := created[0].ID
	if d.line.Switch("detach") {
		if d.line.Switch("rm") {
			d.app.warn("ignoring --rm with --detach; remove the container with `nerdctl rm %s`", d.oneOff.Name)
		}
		if _, err = d.client().Output(ctx, "start", id); err == nil {
			_, err = fmt.Fprintln(d.app.stdout, id)
		}
		return err
	}
	err = ctx.Err()
	if ctx = context.WithoutCancel(ctx); err == nil { // the container gets the signals
		err = d.attach(ctx, id)
	}
	if d.line.Switch("rm") {
		_, removeErr := d.client().Output(ctx, "rm", "--force", "--volumes", id)
		err = cmp.Or(err, removeErr)
	}
	return err
}

// attach starts a container on this process's standard streams. Without a terminal `nerdctl start` passes
// no input and may lose the end of the output, so this process starts the task itself.
func (d *deployment) attach(ctx context.Context, id string) error {
	if d.oneOff.Terminal {
		return d.attachTerminal(ctx, id)
	}
	containerd, err := events.New(events.Config{Address: d.line.Address(d.app.getenv)})
	if err != nil {
		return err
	}
	defer func() { _ = containerd.Close() }() // all calls have returned
	signals := make(chan os.Signal, 4)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGPIPE)
	defer signal.Stop(signals)
	streams := events.Streams{Stdout: d.app.stdout, Stderr: d.app.stderr, Signals: signals}
	if d.interactive() {
		streams.Stdin = d.app.stdin
	}
	code, err := containerd.RunTask(ctx, events.Key{Namespace: d.line.Namespace(d.app.getenv), ID: id}, streams)
	return cmp.Or(err, exitCode(code))
}

// attachTerminal returns the container's exit code. nerdctl reports any but 0 as an error of its own.
func (d *deployment) attachTerminal(ctx context.Context, id string) error {
	var log bytes.Buffer
	state, err := d.app.runChildTo(&log, d.path, append(d.line.Global(), "start", "--attach", "--interactive", id), nil)
	if err != nil || state.Success() {
		return err
	}
	if list, _ := d.client().Inspect(ctx, id); len(list) > 0 && list[0].State.ExitCode != 0 { // none after an error
		return exitCode(list[0].State.ExitCode)
	}
	_, _ = d.log.Write(log.Bytes()) // it never fails
	return exitStatusOf(state)
}
