package nerdctl

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"stellar.io/stellar/events"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/engine/compose"
)

// oneOff extends compose.OneOff with the `compose run` flags that Stellar implements for nerdctl.
type oneOff struct {
	compose.OneOff
	Publish []string // the values of --publish

	Terminal                                  bool
	User, Workdir                             string
	Command, Entrypoint, Environment, Volumes []string
	Labels                                    map[string]string
}

// oneOff returns the options of `compose run`, or nil for other verbs.
func (c *Command) oneOff() *oneOff {
	shared := c.OneOff()
	if shared == nil {
		return nil
	}
	run := &oneOff{
		OneOff: *shared, Command: c.Args[1:],
		Publish: c.Values("publish"), User: c.Value("user"), Workdir: c.Value("workdir"), Entrypoint: c.Values("entrypoint"), Environment: c.Values("env"),
		Labels: map[string]string{},
	}
	for _, label := range c.Values("label") {
		name, text, _ := strings.Cut(label, "=")
		run.Labels[name] = text
	}
	for _, volume := range c.Values("volume") {
		if source, rest, ok := strings.Cut(volume, ":"); ok && strings.HasPrefix(source, ".") { // The path is relative to the working directory, not the project.
			if abs, err := filepath.Abs(source); err == nil {
				volume = abs + ":" + rest
			}
		}
		run.Volumes = append(run.Volumes, volume)
	}
	return run
}

// lines returns the YAML override lines for the one-off container, except for volumes and labels.
func (r *oneOff) lines() []string {
	lines := []string{"container_name: " + compose.Value(r.Name), fmt.Sprint("tty: ", r.Terminal), fmt.Sprint("stdin_open: ", r.Terminal)}
	add := func(given bool, line string) {
		if given {
			lines = append(lines, line)
		}
	}
	add(r.User != "", "user: "+compose.Value(r.User))
	add(r.Workdir != "", "working_dir: "+compose.Value(r.Workdir))
	add(len(r.Environment) > 0, "environment: "+compose.List(r.Environment))
	add(len(r.Command) > 0 || len(r.Entrypoint) > 0, "command: !override "+compose.List(r.Command))
	if len(r.Entrypoint) == 1 && r.Entrypoint[0] != "" {
		return append(lines, "entrypoint: !override "+compose.Value(r.Entrypoint[0])) // Compose splits a string entrypoint into words.
	}
	add(len(r.Entrypoint) > 0, "entrypoint: !override "+compose.List(r.Entrypoint))
	return lines
}

// newOneOff returns the options of `compose run`, with the container's name and terminal mode filled in. It returns nil for other verbs.
func (c *Compose) newOneOff(project string) *oneOff {
	run := c.line.oneOff()
	if run == nil {
		return nil
	}
	var id [6]byte
	_, _ = rand.Read(id[:]) // Read never fails.
	run.Name = cmp.Or(run.Name, project+"-"+run.Service+"-run-"+hex.EncodeToString(id[:]))
	disablesTTY := c.line.Switch("no-TTY") || c.line.Switch("no-tty") || c.line.Switch("detach")
	run.Terminal = c.env.Terminal && c.interactive() && !disablesTTY
	return run
}

func (c *Compose) interactive() bool {
	return c.line.Value("interactive") == "" || c.line.Switch("interactive")
}

// runOneOff implements `compose run`, and returns the container's exit status. It avoids `nerdctl compose run`, which needs
// a terminal, loses the exit code, and starts a duplicate of each dependency.
func (d *deployment) runOneOff(ctx context.Context) error {
	c := d.creation(d.oneOff.Service)
	c.Replicas = 1
	taken, err := d.client().Inspect(ctx, d.oneOff.Name)
	if err != nil {
		return err
	}
	if len(taken) > 0 && taken[0].Name == d.oneOff.Name {
		return fmt.Errorf("the container name %s is in use", d.oneOff.Name)
	}
	if err := d.runCreations(ctx, []Creation{c}, "create", "--no-build", "--pull=missing", "--", c.Service); err != nil {
		return err
	}
	created, err := d.client().Inspect(context.WithoutCancel(ctx), d.oneOff.Name)
	if err != nil || len(created) == 0 {
		return cmp.Or(err, fmt.Errorf("nerdctl has not created the container %s", d.oneOff.Name))
	}
	id := created[0].ID
	if d.line.Switch("detach") {
		if d.line.Switch("rm") {
			d.env.Warn("ignoring --rm with --detach; remove the container with `nerdctl rm %s`", d.oneOff.Name)
		}
		if _, err = d.client().Output(ctx, "start", id); err == nil {
			_, err = fmt.Fprintln(d.env.Stdout, id)
		}
		return err
	}
	err = ctx.Err()
	ctx = context.WithoutCancel(ctx) // From here on, signals are forwarded to the container.
	if err == nil {
		err = d.attach(ctx, id)
	}
	if d.line.Switch("rm") {
		_, removeErr := d.client().Output(ctx, "rm", "--force", "--volumes", id)
		err = cmp.Or(err, removeErr)
	}
	return err
}

// attach starts a container and connects it to this process's standard streams.
//
// Without a terminal, `nerdctl start` does not forward standard input and can truncate the output. So attach uses
// nerdctl only on a terminal, and otherwise calls containerd directly.
func (d *deployment) attach(ctx context.Context, id string) error {
	if d.oneOff.Terminal {
		return d.attachTerminal(ctx, id)
	}
	signals := make(chan os.Signal, 4)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGPIPE)
	defer signal.Stop(signals)
	streams := events.Streams{Stdout: d.env.Stdout, Stderr: d.env.Stderr, Signals: signals}
	if d.interactive() {
		streams.Stdin = d.env.Stdin
	}
	return d.withContainerd(func(containerd *events.Client) error {
		code, err := containerd.RunTask(ctx, events.Key{Namespace: d.line.Namespace(d.env.Getenv), ID: id}, streams)
		if err != nil {
			return err
		}
		return engine.ExitCode(code)
	})
}

// attachTerminal starts a container on the terminal and returns its exit status. It reads the code from the container's
// state, because nerdctl turns any nonzero code into a generic error.
func (d *deployment) attachTerminal(ctx context.Context, id string) error {
	var log bytes.Buffer
	state, err := d.env.RunChildTo(&log, d.path, append(slices.Clone(d.line.global), "start", "--attach", "--interactive", id), nil)
	if err != nil || state.Success() {
		return err
	}
	if list, _ := d.client().Inspect(ctx, id); len(list) > 0 && list[0].State.ExitCode != 0 { // The list is empty after an error.
		return engine.ExitCode(list[0].State.ExitCode)
	}
	_, _ = d.log.Write(log.Bytes()) // composeLog.Write never fails.
	return engine.ExitStatusOf(state)
}
