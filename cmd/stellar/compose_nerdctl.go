package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sync/errgroup"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/runtime/compose"
	"stellar.io/stellar/internal/runtime/nerdctl"
)

// composeCmd is one call of `stellar compose` with nerdctl.
type composeCmd struct {
	app    *app
	path   string // of nerdctl
	line   *compose.Command
	plan   *compose.Plan
	oneOff *compose.OneOff // nil unless the verb is run
	files  int             // how many of line.Files are the user's
	log    nerdctl.ComposeLog
}

func (c *composeCmd) run(ctx context.Context, args []string, stdout io.Writer) (err error) {
	if c.line, err = compose.ParseCommand(args); err != nil {
		return api.Errorf(api.CodeInvalid, "%w", err).WithHint("`nerdctl compose --help` lists the flags")
	}
	verb := c.line.Verb
	if c.line.Switch("help") && c.line.Creates() {
		_, _ = fmt.Fprintf(stdout, "Stellar's flags:\n%s\n%s\n", composeOwnFlags, composeNerdctlFlags) // nerdctl's help follows
	}
	if c.line.Switch("help") || !c.line.Known() || verb == "version" || verb == "run" && len(c.line.Args) == 0 {
		return c.exec()
	}
	c.log.To = c.app.stderr
	if err := c.load(ctx); err != nil {
		return err
	}
	switch verb {
	case "up", "create", "run":
		return c.up(ctx)
	case "start", "restart":
		return c.start(ctx)
	case "down":
		return c.down(ctx)
	case "exec":
		return c.execIn()
	case "config":
		if c.line.Value("hash") == "" {
			return c.exec()
		}
		return c.execWithOverride(nil)
	case "logs": // nerdctl would wait for ever
		existing, err := c.containers(ctx)
		if err = cmp.Or(err, c.requireServices(c.line.Args...)); err != nil || len(replicasOf(existing, c.namedServices()...)) == 0 {
			return err
		}
	case "port":
		if address := c.publishedPort(ctx); address.IsValid() {
			_, err := fmt.Fprintln(stdout, address)
			return err
		}
	}
	return c.execWithOverride(c.namedServices())
}

// namedServices returns those of the command line, or else all.
func (c *composeCmd) namedServices() []string {
	if names := c.line.Services(); len(names) > 0 {
		return names
	}
	return c.plan.Services(nil, false)
}

// exec replaces this process with nerdctl.
func (c *composeCmd) exec() error { return execEngine(c.path, c.line.Argv()) }

func (c *composeCmd) execWithOverride(ordered []string) error {
	if err := c.addOverride(ordered); err != nil {
		return err
	}
	return c.exec()
}

// addOverride adds the override to the command line; see compose.Plan.Override.
func (c *composeCmd) addOverride(ordered []string) error {
	override := c.plan.Override(ordered)
	if c.line.Switch("debug") || c.line.Switch("debug-full") {
		_, _ = fmt.Fprintf(c.app.stderr, "# Stellar's override\n%s", override) // the verb runs anyway
	}
	path, err := memoryFile(override)
	c.line.Files = append(c.line.Files, path)
	return err
}

// runCompose runs nerdctl with its log filtered. It keeps Ctrl-C from the commands that nerdctl starts: an
// interrupted `nerdctl run` can leave its container's name reserved for good. They inherit an ignored
// SIGINT, and runChild ends nerdctl itself with SIGTERM.
func (c *composeCmd) runCompose(args []string) error {
	interrupts := make(chan os.Signal, 1)
	signal.Notify(interrupts, syscall.SIGINT)
	defer signal.Stop(interrupts)
	defer c.log.Flush()
	state, err := c.app.runChildTo(&c.log, "/bin/sh", append([]string{"-c", `trap '' INT; exec "$0" "$@"`, c.path}, args...), nil)
	if err != nil {
		return err
	}
	if !state.Exited() && len(interrupts) > 0 {
		return errInterrupted
	}
	return exitStatusOf(state)
}

// errInterrupted ends the process as Ctrl-C would.
var errInterrupted = exitStatus{syscall.WaitStatus(syscall.SIGINT)}

// execFailure is how nerdctl reports the exit code of `exec`. Its own is always 1.
var execFailure = regexp.MustCompile(`level=fatal msg="exec failed with exit code (\d+)"\n(time=.*\n)?$`)

// execIn serves `exec`, and ends with the exit code of its command.
func (c *composeCmd) execIn() error {
	stderr := &tailWriter{w: c.app.stderr}
	state, err := c.app.runChildTo(stderr, c.path, c.line.Argv(), nil)
	if err != nil {
		return err
	}
	if m := execFailure.FindSubmatch(stderr.tail); m != nil && !state.Success() {
		code, _ := strconv.Atoi(string(m[1])) // the pattern has only digits
		return exitCode(code)
	}
	return exitStatusOf(state)
}

// tailWriter remembers the end of what it passes on.
type tailWriter struct {
	w    io.Writer
	tail []byte
}

func (t *tailWriter) Write(p []byte) (int, error) {
	t.tail = append(t.tail, p...)
	t.tail = slices.Delete(t.tail, 0, max(0, len(t.tail)-512))
	return t.w.Write(p)
}

// client runs nerdctl with the user's global flags.
func (c *composeCmd) client() nerdctl.Client {
	return append(nerdctl.Client{c.path}, c.line.Global()...)
}

// containers lists the project's containers by name, also stopped ones and orphans.
func (c *composeCmd) containers(ctx context.Context) (list []compose.Container, err error) {
	ids, err := c.containerIDs(ctx)
	if err != nil {
		return nil, err
	}
	found, err := c.client().Inspect(ctx, ids...)
	for _, k := range found {
		list = append(list, compose.Container{Container: k})
	}
	slices.SortFunc(list, func(a, b compose.Container) int {
		return cmp.Or(cmp.Compare(len(a.Name), len(b.Name)), cmp.Compare(a.Name, b.Name)) // replica 10 follows 9
	})
	return list, err
}

func (c *composeCmd) containerIDs(ctx context.Context) ([]string, error) {
	out, err := c.client().Output(ctx, "ps", "--all", "--quiet", "--no-trunc", "--filter", projectFilter(c.plan.Project))
	return strings.Fields(string(out)), err
}

// replicasOf returns the services' containers, without those of `run`.
func replicasOf(all []compose.Container, services ...string) []compose.Container {
	return where(all, func(k compose.Container) bool { return slices.Contains(services, k.Service()) && !k.OneOff() })
}

func where(all []compose.Container, match func(compose.Container) bool) []compose.Container {
	return slices.DeleteFunc(slices.Clone(all), func(k compose.Container) bool { return !match(k) })
}

// each runs a command of nerdctl on containers, and announces that with a word such as "Stopping".
func (c *composeCmd) each(ctx context.Context, doing string, containers []compose.Container, args ...string) error {
	var group errgroup.Group
	for _, k := range containers {
		c.say("%s container %s", doing, k.Name)
		group.Go(func() error {
			_, err := c.client().Output(ctx, append(slices.Clip(args), k.ID)...)
			return err
		})
	}
	return group.Wait()
}

// stop ends containers by their stop signal, within their grace period or that of --timeout.
func (c *composeCmd) stop(ctx context.Context, containers []compose.Container) error {
	return c.each(ctx, "Stopping", where(containers, compose.Container.HasProcess), c.withTimeout("stop")...)
}

func (c *composeCmd) withTimeout(command string) []string {
	if seconds := c.line.Value("timeout"); seconds != "" {
		return []string{command, "--time=" + seconds}
	}
	return []string{command}
}

// remove stops and removes containers. Their volumes stay.
func (c *composeCmd) remove(ctx context.Context, containers []compose.Container) error {
	if err := c.stop(ctx, containers); err != nil {
		return err
	}
	return c.each(ctx, "Removing", containers, "rm", "--force")
}

// say reports progress.
func (c *composeCmd) say(format string, args ...any) {
	_, _ = fmt.Fprintln(c.app.stderr, printable(fmt.Sprintf(format, args...))) // the work goes on unseen
}

// networks returns the project's networks.
func (c *composeCmd) networks() *projectNetworks {
	return &projectNetworks{app: c.app, plan: c.plan, namespace: c.line.Namespace(c.app.getenv), join: c.line.Switch("join"), containers: c.containerIDs}
}
