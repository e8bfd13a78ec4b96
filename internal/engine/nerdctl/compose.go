// Package nerdctl implements `stellar compose` for nerdctl, and builds the nerdctl command line for `stellar run`. Stellar's
// networks replace nerdctl's own networks.
//
// The package runs in the CLI. Start with compose.go. The subpackage nerdctlstate defines nerdctl's container labels.
package nerdctl

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"os/signal"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sync/errgroup"

	"stellar.io/stellar/api"
	"stellar.io/stellar/api/client"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/engine/compose"
)

// FlagsHelp describes the Docker Compose flags that Stellar implements for nerdctl.
const FlagsHelp = "With nerdctl it adds flags of Docker: --no-deps, --no-start, --exit-code-from, -t, -V, --wait and\n" +
	"--wait-timeout to up; -p, -P, -T, --pull and --use-aliases to run; --no-deps and -t to restart;\n" +
	"-t to down. It needs nerdctl 2.2 or later.\n"

// Compose is one call of `stellar compose` with nerdctl.
type Compose struct {
	env     *engine.Env
	path    string // the path of the nerdctl program
	line    *Command
	plan    *plan
	jobs    []string // the entries of `jobs`, which nerdctl ignores
	oneOff  *oneOff  // nil unless the verb is run
	files   int      // the number of entries in line.Files that come from the user
	envText []byte   // the joined env files; nil if the command has none
	log     composeLog
	cluster *compose.Cluster
	invalid error // the error from parsing the command line

	restartsDisabled []Container // the containers whose restart policy this command has switched off
}

// NewCompose parses the arguments of `stellar compose`. path is the path of the nerdctl program. Parse errors are reported later, by Run.
func NewCompose(env *engine.Env, path string, args []string) *Compose {
	c := &Compose{env: env, path: path, log: composeLog{To: env.Stderr}}
	c.line, c.invalid = ParseCommand(args)
	if c.invalid != nil {
		c.line = &Command{Line: &compose.Line{}}
	}
	return c
}

// Line implements compose.Engine.
func (c *Compose) Line() *compose.Line { return c.line.Line }

// HasProject implements compose.Engine.
func (c *Compose) HasProject(ctx context.Context, name string) (bool, error) {
	return compose.HasProject(ctx, c.client(), name)
}

// Run implements compose.Engine.
func (c *Compose) Run(ctx context.Context) error {
	err := c.run(ctx)
	if err != nil {
		c.restoreRestarts(ctx, c.restartsDisabled)
	}
	return err
}

func (c *Compose) run(ctx context.Context) error {
	if c.invalid != nil {
		return api.Errorf(api.CodeInvalid, "%w", c.invalid).WithHint("`nerdctl compose --help` lists the flags")
	}
	if !c.line.Known() {
		return c.line.RefuseVerb(engine.Nerdctl, slices.Collect(maps.Keys(verbFlags)))
	}
	verb := c.line.Verb
	if c.line.Switch("help") && c.line.Creates() {
		_, _ = fmt.Fprintf(c.env.Stdout, "Stellar's flags:\n%s\n%s\n", compose.OwnFlagsHelp, FlagsHelp) // Ignore errors, so that nerdctl still prints its help.
	}
	needsNoProject := c.line.Switch("help") || verb == "version"
	lacksService := verb == "run" && len(c.line.Args) == 0
	if needsNoProject || lacksService {
		return c.exec()
	}
	if err := c.load(ctx); err != nil {
		return err
	}
	if c.line.Detaches() || verb == "down" {
		// A dropped SSH connection must not leave containers stopped, or without their restart policy.
		c.env.SurviveHangup()
		c.log.To = c.env.Stderr
	}
	if c.line.Creates() {
		return c.up(ctx)
	}
	dial := func(context.Context) (*client.Client, error) { return c.env.Dial() }
	if verb == "down" {
		dial = c.env.ConnectOrDial
	}
	cl, err := dial(ctx)
	if err != nil {
		return err
	}
	defer cl.Close()
	if err := c.locate(ctx, cl); err != nil {
		return err
	}
	if verb != "config" && verb != "cp" {
		if err := c.cluster.Explain(ctx); err != nil {
			return err
		}
	}
	return c.runVerb(ctx, cl)
}

// runVerb runs a verb that creates no containers.
func (c *Compose) runVerb(ctx context.Context, cl *client.Client) error {
	switch c.line.Verb {
	case "pull", "build", "push":
		if c.cluster.Local.Split() && len(c.line.Args) == 0 {
			c.line.Args = slices.DeleteFunc(slices.Clone(c.cluster.Local.Here()), func(name string) bool { return !c.plan.Has(name) })
			if len(c.line.Args) == 0 {
				return nil
			}
		}
	case "start", "restart":
		return c.start(ctx)
	case "down":
		if err := c.down(ctx, cl); err != nil {
			return err
		}
		return c.dropHandoversAfterDown(ctx)
	case "exec":
		return c.execIn()
	case "config":
		if c.line.Value("hash") == "" {
			return c.exec()
		}
		return c.execWithOverride(nil)
	case "logs": // Without any container, `nerdctl compose logs` would hang.
		if err := c.requireServices(c.line.Args...); err != nil {
			return err
		}
		if existing, err := c.containers(ctx); err != nil || len(replicasOf(existing, c.namedServices()...)) == 0 {
			return err
		}
	case "port":
		if address := c.publishedPort(ctx); address.IsValid() {
			_, err := fmt.Fprintln(c.env.Stdout, address)
			return err
		}
	}
	return c.execWithOverride(c.namedServices())
}

// namedServices returns the services named on the command line, or all services if none are named.
func (c *Compose) namedServices() []string {
	if names := c.line.Services(); len(names) > 0 {
		return names
	}
	return c.plan.Services(nil, false)
}

// exec replaces this process with nerdctl.
func (c *Compose) exec() error { return engine.Exec(c.path, c.line.Argv()) }

func (c *Compose) execWithOverride(ordered []string) error {
	if err := c.addOverride(ordered); err != nil {
		return err
	}
	return c.exec()
}

// addOverride adds Stellar's override file to the command line; see plan.Override.
func (c *Compose) addOverride(ordered []string) error {
	override := c.plan.Override(ordered)
	if c.line.Switch("debug") || c.line.Switch("debug-full") {
		_, _ = fmt.Fprintf(c.env.Stderr, "# Stellar's override\n%s", override) // Debug output is best effort.
	}
	path, err := engine.MemoryFile(override)
	c.line.Files = append(c.line.Files, path)
	return err
}

// runCompose runs nerdctl and filters its log output. It makes nerdctl and its children ignore SIGINT, because an
// interrupted `nerdctl run` can leave a container name reserved forever. On Ctrl-C, RunChildTo stops nerdctl with SIGTERM
// instead.
func (c *Compose) runCompose(args []string) error {
	interrupts := make(chan os.Signal, 1)
	signal.Notify(interrupts, syscall.SIGINT)
	defer signal.Stop(interrupts)
	defer c.log.Flush()
	state, err := c.env.RunChildTo(&c.log, "/bin/sh", append([]string{"-c", `trap '' INT; exec "$0" "$@"`, c.path}, args...), nil)
	if err != nil {
		return err
	}
	if !state.Exited() && len(interrupts) > 0 {
		return engine.ErrInterrupted
	}
	return engine.ExitStatusOf(state)
}

// execFailure matches the log line that contains the exit code of a failed `exec`. nerdctl itself always exits with 1.
var execFailure = regexp.MustCompile(`level=fatal msg="exec failed with exit code (\d+)"\n(time=.*\n)?$`)

// execIn implements `compose exec`. It returns the exit status of the executed command.
func (c *Compose) execIn() error {
	stderr := &tailWriter{w: c.env.Stderr}
	state, err := c.env.RunChildTo(stderr, c.path, c.line.Argv(), nil)
	if err != nil {
		return err
	}
	if m := execFailure.FindSubmatch(stderr.tail); m != nil && !state.Success() {
		code, _ := strconv.Atoi(string(m[1])) // the pattern has only digits
		return engine.ExitCode(code)
	}
	return engine.ExitStatusOf(state)
}

// tailWriter forwards writes to w and keeps the last 512 bytes.
type tailWriter struct {
	w    io.Writer
	tail []byte
}

func (t *tailWriter) Write(p []byte) (int, error) {
	t.tail = append(t.tail, p...)
	t.tail = slices.Delete(t.tail, 0, max(0, len(t.tail)-512))
	return t.w.Write(p)
}

// client returns a Client that runs nerdctl with the user's global flags.
func (c *Compose) client() engine.Client {
	return append(engine.Client{c.path}, c.line.global...)
}

// containers returns all of the project's containers, including stopped containers and orphans, sorted by name.
func (c *Compose) containers(ctx context.Context) ([]Container, error) {
	ids, err := c.containerIDs(ctx)
	if err != nil {
		return nil, err
	}
	return c.inspect(ctx, ids...)
}

// inspect returns the details of the given containers, sorted by name. It skips containers that do not exist.
func (c *Compose) inspect(ctx context.Context, ids ...string) (list []Container, err error) {
	found, err := c.client().Inspect(ctx, ids...)
	for _, k := range found {
		netNS, _ := os.Readlink(fmt.Sprintf("/proc/%d/ns/net", k.State.Pid)) // The link is missing if the process has exited.
		list = append(list, Container{k, netNS})
	}
	slices.SortFunc(list, func(a, b Container) int {
		return cmp.Or(cmp.Compare(len(a.Name), len(b.Name)), cmp.Compare(a.Name, b.Name)) // Compare lengths first, so that replica 10 sorts after 9.
	})
	return list, err
}

func (c *Compose) containerIDs(ctx context.Context) ([]string, error) {
	out, err := c.client().Output(ctx, "ps", "--all", "--quiet", "--no-trunc", "--filter", compose.ProjectFilter(c.plan.Project))
	return strings.Fields(string(out)), err
}

// replicasOf returns the services' containers, except for one-off containers.
func replicasOf(all []Container, services ...string) []Container {
	return where(all, func(k Container) bool { return slices.Contains(services, k.Service()) && !k.OneOff() })
}

func where(all []Container, match func(Container) bool) []Container {
	return slices.DeleteFunc(slices.Clone(all), func(k Container) bool { return !match(k) })
}

// each runs a nerdctl command for each container in parallel. `doing` is the verb for the progress messages, such as
// "Stopping".
func (c *Compose) each(ctx context.Context, doing string, containers []Container, args ...string) error {
	var group errgroup.Group
	for _, k := range containers {
		c.env.Say("%s container %s", doing, k.Name)
		group.Go(func() error {
			_, err := c.client().Output(ctx, append(slices.Clip(args), k.ID)...)
			return err
		})
	}
	return group.Wait()
}

// stop stops containers gracefully. The flag --timeout overrides their configured grace period.
func (c *Compose) stop(ctx context.Context, containers []Container) error {
	return c.each(ctx, "Stopping", where(containers, Container.HasProcess), c.withTimeout("stop")...)
}

func (c *Compose) withTimeout(command string) []string {
	if seconds := c.line.Value("timeout"); seconds != "" {
		return []string{command, "--time=" + seconds}
	}
	return []string{command}
}

// remove stops and removes containers. Their volumes stay.
func (c *Compose) remove(ctx context.Context, containers []Container) error {
	if _, err := c.stopOutsiders(ctx, containers); err != nil {
		return err
	}
	c.disableRestarts(ctx, containers)
	if err := c.stop(ctx, containers); err != nil {
		return err
	}
	return c.each(ctx, "Removing", containers, "rm", "--force")
}

// locate initializes c.cluster, and determines which machines run the project's services.
func (c *Compose) locate(ctx context.Context, cl *client.Client) error {
	c.cluster = &compose.Cluster{
		Env: c.env, Plan: c.plan.Plan, Line: c.line.Line, Namespace: c.line.Namespace(c.env.Getenv), Containers: c.containerIDs,
		Services: func(ctx context.Context) (services []string, err error) {
			list, err := c.containers(ctx)
			for _, k := range where(list, func(k Container) bool { return !k.OneOff() }) {
				services = append(services, k.Service())
			}
			return services, err
		},
		Remove: func(ctx context.Context, services []string) error {
			list, err := c.containers(ctx)
			if err != nil {
				return err
			}
			return c.remove(ctx, replicasOf(list, services...))
		},
		ReadWhole: c.readWhole,
	}
	all, offline, _ := compose.Placements(ctx, c.env, cl) // Errors are harmless, because creating containers requires the agent anyway.
	return c.cluster.Locate(ctx, all, offline)
}
