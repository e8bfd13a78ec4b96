package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"stellar.io/stellar/agent/labels"
	"stellar.io/stellar/internal/base/dockerstate"
	"stellar.io/stellar/internal/runtime/compose"
)

// fileSeparator separates the paths in the COMPOSE_FILE that Docker gets. No path has it.
const fileSeparator = "\x1f"

// dockerCompose is one call of `stellar compose` with Docker.
type dockerCompose struct {
	app  *app
	path string // of docker
	line *compose.DockerCommand

	// found are the project's files if no flag names them. Docker gets them in COMPOSE_FILE, because
	// --file would change which .env it reads.
	found []string
	plan  *compose.Plan
}

func (c *dockerCompose) run(ctx context.Context, stdout io.Writer) error {
	switch {
	case c.line.Switch("help") && c.line.Creates():
		_, _ = fmt.Fprintf(stdout, "Stellar's flags:\n%s\n", composeOwnFlags) // Docker's help follows
	case c.line.Switch("help"):
	case c.line.Verb == compose.OverrideVerb:
		return c.saveOverride(ctx, stdout)
	case c.line.Creates():
		return c.up(ctx)
	case c.line.Verb == "down" && !c.line.Switch("dry-run"):
		return c.down(ctx)
	}
	return c.exec()
}

// exec replaces this process with Docker.
func (c *dockerCompose) exec() error {
	return fmt.Errorf("start %s: %w", c.path, unix.Exec(c.path, append([]string{"docker"}, c.line.Argv()...), os.Environ()))
}

// runChild runs the command line, and returns Docker's exit status as an error.
func (c *dockerCompose) runChild() error {
	state, err := c.app.runChild(c.path, c.line.Argv(), nil)
	if err != nil {
		return err
	}
	return exitStatusOf(state)
}

// setFound makes Docker read these files.
func (c *dockerCompose) setFound(files []string) error {
	if c.found = files; len(files) == 0 {
		return nil
	}
	return errors.Join(os.Setenv("COMPOSE_FILE", strings.Join(files, fileSeparator)), os.Setenv("COMPOSE_PATH_SEPARATOR", fileSeparator))
}

// docker runs a command of Docker, and returns its output.
func (c *dockerCompose) docker(ctx context.Context, args ...string) (string, error) {
	return engineOutput(ctx, exec.CommandContext(ctx, c.path, args...), "docker "+args[0])
}

// labelValues returns the values of a label on the objects that a command such as `ps --all` lists.
func (c *dockerCompose) labelValues(ctx context.Context, label string, list ...string) ([]string, error) {
	out, err := c.docker(ctx, append(list, "--filter", "label="+label, "--format", `{{.Label "`+label+`"}}`)...)
	return strings.Fields(out), err
}

// projects returns the projects that have containers or volumes.
func (c *dockerCompose) projects(ctx context.Context) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	containers, err := c.labelValues(ctx, projectLabel, "ps", "--all")
	if err != nil {
		return nil, err
	}
	volumes, err := c.labelValues(ctx, projectLabel, "volume", "ls")
	return append(containers, volumes...), err
}

// projectName returns the project's name, "" if Docker cannot read the files.
func (c *dockerCompose) projectName(ctx context.Context) string {
	if name := cmp.Or(c.line.Value("project-name"), c.app.getenv("COMPOSE_PROJECT_NAME")); name != "" {
		return name
	}
	if err := c.copyPipes(); err != nil {
		return ""
	}
	project, err := c.config(ctx, "config")
	if err != nil {
		return ""
	}
	return project.Name
}

// config returns the project as a command such as `config` prints it.
func (c *dockerCompose) config(ctx context.Context, args ...string) (*compose.Project, error) {
	out, err := c.docker(ctx, c.line.With(args...)...)
	if err != nil {
		return nil, err
	}
	return compose.Parse([]byte(out))
}

// copyPipes replaces the files that can be read only once.
func (c *dockerCompose) copyPipes() (err error) {
	for _, files := range [][]string{c.line.Files, c.line.EnvFiles} {
		for i, file := range files {
			if files[i], err = c.app.rereadable(file); err != nil {
				return err
			}
		}
	}
	if first := append(c.line.Files, "")[0]; strings.HasPrefix(first, memoryFiles) {
		c.line.DefaultDirectory(".") // as for standard input
	}
	return nil
}

// load lets Docker read the project without a saved override, and plans it. If Docker refuses the
// files, its message and its exit code are the result.
func (c *dockerCompose) load(ctx context.Context) error {
	if err := c.copyPipes(); err != nil {
		return err
	}
	if c.line.Files = slices.DeleteFunc(c.line.Files, compose.IsOverride); len(c.line.Files) == 0 {
		found, err := c.findFiles(ctx)
		if err := cmp.Or(err, c.setFound(slices.DeleteFunc(found, compose.IsOverride))); err != nil {
			return err
		}
	}
	// A service on the command line enables its profiles. A saved override has to serve all.
	args := append([]string{"config"}, c.line.Services()...)
	if c.line.Verb == compose.OverrideVerb || c.line.Verb == "down" {
		args = []string{"--profile", "*", "config"}
	}
	project, err := c.config(ctx, args...)
	if err != nil && len(args) > 1 {
		project, err = c.config(ctx, "config")
	}
	if err == nil {
		c.plan = compose.NewDockerPlan(project, c.line.OneOff())
	}
	return err
}

// passOn prints Docker's own message for an error of load, and returns its exit status.
func (c *dockerCompose) passOn(ctx context.Context, err error) error {
	exit, ok := errors.AsType[*exec.ExitError](err)
	if !ok || ctx.Err() != nil {
		return err
	}
	_, _ = c.app.stderr.Write(exit.Stderr) // the exit status follows
	return exitStatusOf(exit.ProcessState)
}

// findFiles returns the files that Docker reads if no flag names any. Docker itself evaluates
// COMPOSE_FILE, which may stand in an env file.
func (c *dockerCompose) findFiles(ctx context.Context) ([]string, error) {
	dir, err := filepath.Abs(cmp.Or(c.line.Value("project-directory"), c.line.Value("workdir")))
	if err != nil {
		return nil, err
	}
	list, separator := c.app.getenv("COMPOSE_FILE"), c.app.getenv("COMPOSE_PATH_SEPARATOR")
	if len(c.line.EnvFiles) > 0 || c.app.getenv("COMPOSE_ENV_FILES") != "" || pathExists(filepath.Join(dir, ".env")) {
		cmd := exec.CommandContext(ctx, c.path, c.line.With("--file", "-", "config")...)
		cmd.Stdin = strings.NewReader(compose.VariablesProbe)
		if out, err := cmd.Output(); err == nil { // load reports a bad env file
			list, separator = compose.ParseVariables(out)
		}
	}
	return compose.DefaultFiles(dir, list, separator), nil
}

// addOverride adds the override to the project's files.
func (c *dockerCompose) addOverride(override []byte) error {
	path, err := memoryFile(override)
	if err == nil && len(c.line.Files) == 0 {
		return c.setFound(append(c.found, path))
	}
	c.line.Files = append(c.line.Files, path)
	return err
}

// networks returns the project's networks.
func (c *dockerCompose) networks() *projectNetworks {
	return &projectNetworks{
		app: c.app, plan: c.plan, namespace: dockerstate.Namespace, join: c.line.Switch("join"),
		containers: func(ctx context.Context) ([]string, error) {
			out, err := c.docker(ctx, "ps", "--quiet", "--no-trunc", "--filter", projectFilter(c.plan.Project))
			return strings.Fields(out), err
		},
	}
}

// down lets Docker remove the containers, and then leaves the networks that no container names.
func (c *dockerCompose) down(ctx context.Context) error {
	if err := c.load(ctx); err != nil { // with the project's name, Docker needs no file
		c.plan = compose.NewDockerPlan(&compose.Project{Name: c.projectName(ctx)}, nil)
	}
	if err := c.runChild(); err != nil || c.plan.Project == "" {
		return err
	}
	// A stopped container of Docker has no address, and needs its networks at its next start.
	named, err := c.labelValues(ctx, labels.Network, "ps", "--all")
	if err != nil {
		return err
	}
	networks := c.networks()
	networks.keep = strings.Split(strings.Join(named, ","), ",")
	return networks.down(ctx, len(c.line.Args) == 0)
}
