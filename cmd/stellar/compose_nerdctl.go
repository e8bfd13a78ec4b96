package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/runtime/compose"
)

// composeCmd is one call of `stellar compose` with nerdctl.
type composeCmd struct {
	app  *app
	path string // of nerdctl
	line *compose.Command
	plan *compose.Plan
}

func (c *composeCmd) run(ctx context.Context, args []string, stdout io.Writer) (err error) {
	if c.line, err = compose.ParseCommand(args); err != nil {
		return api.Errorf(api.CodeInvalid, "%w", err).WithHint("`nerdctl compose --help` lists the flags")
	}
	verb := c.line.Verb
	if c.line.Switch("help") {
		if c.line.Creates() {
			fmt.Fprintf(stdout, "Stellar's flags:\n%s\n", composeOwnFlags+composeNerdctlFlags)
		}
		return c.exec()
	}
	// The other verbs find containers by their labels, and need neither the override nor an agent.
	readsServices := slices.Contains([]string{"start", "restart", "down", "port", "build", "pull", "push"}, verb) || verb == "config" && c.line.Value("hash") != ""
	if !c.line.Creates() && !readsServices || verb == "run" && len(c.line.Args) == 0 {
		return c.exec()
	}
	if err := c.load(ctx); err != nil {
		return err
	}
	switch {
	case c.line.Creates():
		return c.up(ctx)
	case verb == "start" || verb == "restart":
		return c.start(ctx)
	case verb == "down":
		return c.down(ctx)
	case verb == "port":
		if address := c.publishedPort(ctx); address.IsValid() {
			fmt.Fprintln(stdout, address)
			return nil
		}
	}
	if err := c.addOverride(nil); err != nil {
		return err
	}
	return c.exec()
}

// exec replaces this process with nerdctl.
func (c *composeCmd) exec() error {
	return fmt.Errorf("start %s: %w", c.path, unix.Exec(c.path, append([]string{"nerdctl"}, c.line.Argv()...), os.Environ()))
}

// load lets nerdctl read the project, and plans it. If nerdctl refuses the files, its message and
// its exit code are the result.
func (c *composeCmd) load(ctx context.Context) (err error) {
	if err := c.line.FindFiles(c.app.getenv); err != nil {
		return err
	}
	for i, file := range c.line.Files {
		if c.line.Files[i], err = c.app.rereadable(file); err != nil {
			return err
		}
	}
	if c.line.EnvFile, err = c.app.rereadable(c.line.EnvFile); err != nil {
		return err
	}
	var stderr bytes.Buffer // its warnings come again with the verb
	cmd := exec.CommandContext(ctx, c.path, c.line.ConfigArgv()...)
	cmd.Stderr = &stderr
	config, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && ctx.Err() == nil {
		fmt.Fprint(c.app.stderr, stderr.String())
		return exitStatusOf(exit.ProcessState)
	}
	if err != nil {
		return errors.Join(ctx.Err(), err)
	}
	project, err := compose.Parse(config)
	if err != nil {
		return err
	}
	c.plan = compose.NewPlan(project, c.line.OneOff())
	return nil
}

// addOverride adds the override to the command line. nerdctl sees only the given services; nil
// means all.
func (c *composeCmd) addOverride(only []string) error {
	var skip []string
	if only != nil {
		skip = slices.DeleteFunc(c.plan.Services(nil, false), func(name string) bool { return slices.Contains(only, name) })
		c.line.Profiles = c.plan.Profiles(only) // '*' would enable the skipped ones
	}
	override := c.plan.Override(skip)
	if c.line.Switch("debug") || c.line.Switch("debug-full") {
		fmt.Fprintf(c.app.stderr, "# Stellar's override\n%s", override)
	}
	path, err := memoryFile(override)
	c.line.Files = append(c.line.Files, path)
	return err
}

// composeContainer is a container of the project on this machine.
type composeContainer struct {
	id, name, service string
	ownerDigest       string // compose.OwnerLabel
	running           bool
	foreignPorts      bool // it publishes ports through a network of nerdctl
}

// containers lists the project's containers, also stopped ones and orphans.
func (c *composeCmd) containers(ctx context.Context) ([]composeContainer, error) {
	const format = `{{.ID}};{{.Names}};{{.Label "com.docker.compose.service"}};{{.Label "` + compose.OwnerLabel + `"}};` +
		`{{.Status}};{{.Label "nerdctl/networks"}};{{.Ports}}`
	out, err := c.nerdctl(ctx, "ps", "--all", "--no-trunc", "--filter", c.projectFilter(), "--format", format)
	if err != nil {
		return nil, err
	}
	var list []composeContainer
	for line := range strings.Lines(out) {
		if f := strings.Split(strings.TrimSpace(line), ";"); len(f) == 7 && f[0] != "" {
			list = append(list, composeContainer{f[0], f[1], f[2], f[3], strings.HasPrefix(f[4], "Up"), f[5] != `["none"]` && f[6] != ""})
		}
	}
	return list, nil
}

func (c *composeCmd) projectFilter() string {
	return projectFilter(c.plan.Project)
}

// nerdctl runs a command of nerdctl with the user's global flags, and returns its output.
func (c *composeCmd) nerdctl(ctx context.Context, args ...string) (string, error) {
	return engineOutput(ctx, exec.CommandContext(ctx, c.path, append(c.line.Global(), args...)...), "nerdctl "+args[0])
}

// networks returns the project's networks.
func (c *composeCmd) networks() *projectNetworks {
	return &projectNetworks{
		app: c.app, plan: c.plan, namespace: c.line.Namespace(c.app.getenv), join: c.line.Switch("join"),
		containers: func(ctx context.Context) (ids []string, err error) {
			list, err := c.containers(ctx)
			for _, k := range list {
				ids = append(ids, k.id)
			}
			return ids, err
		},
	}
}

// down removes the containers, and then leaves the networks that no container of this node uses.
func (c *composeCmd) down(ctx context.Context) error {
	if err := c.addOverride(nil); err != nil {
		return err
	}
	state, err := c.app.runChild(c.path, c.line.Argv(), nil)
	if err != nil {
		return err
	}
	if !state.Success() {
		return exitStatusOf(state)
	}
	return c.networks().down(ctx, len(c.line.Args) == 0)
}
