// Package docker has what Stellar knows of Docker: the engine of `stellar compose`, and the arguments of
// `stellar run`. With Docker, Stellar's networks are added beside the engine's. The agent reads Docker's
// containers with package dockerstate below it.
package docker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/engine/compose"
)

// fileSeparator separates the paths in the COMPOSE_FILE that Docker gets. No path has it.
const fileSeparator = "\x1f"

// Compose is one call of `stellar compose` with Docker.
type Compose struct {
	env  *engine.Env
	path string // of docker
	line *command

	// found are the project's files if no flag names them. Docker gets them in COMPOSE_FILE, because
	// --file would change which .env it reads.
	found  []string
	saved  string // the override that Stellar has saved among the files, which may be missing now; "" for none
	listed bool   // a flag or COMPOSE_FILE lists the files

	userFiles []string // the project's files without any override of Stellar
	typed     string   // see api.ComposeFiles.Command

	project   *compose.Project // as the command sees it
	whole     *compose.Project // with the services of all profiles; nil until readWhole has succeeded
	loadedBy  []string         // the compose command that has printed project
	plan      *compose.Plan
	cluster   *compose.Cluster
	inDocker  map[string]listedNetwork // Docker's networks before the command; nil if they were not listed
	inStellar []api.Network            // the cluster's networks before the command; nil if they were not listed
	parts     map[string]string        // Docker's networks that are parts of Stellar's, with the names of those
	alone     bool                     // the cluster has no other node, or that is not known
}

// NewCompose reads a command line. path is that of docker.
func NewCompose(env *engine.Env, path string, args []string) (*Compose, error) {
	line, err := parseCommand(args)
	if err != nil {
		return nil, api.Errorf(api.CodeInvalid, "%w", err).WithHint("`stellar compose COMMAND --help` lists the flags")
	}
	return &Compose{env: env, path: path, line: line, typed: typedCommand(line.Line), alone: true}, nil
}

// Line implements compose.Engine.
func (c *Compose) Line() *compose.Line { return c.line.Line }

// HasProject implements compose.Engine.
func (c *Compose) HasProject(ctx context.Context, name string) (bool, error) {
	found, err := compose.HasProject(ctx, engine.Client{c.path}, name)
	if err != nil && !engine.Exists("/var/lib/docker/volumes") { // dockerd has never run with its default data-root
		return false, nil
	}
	return found, err
}

// Run implements compose.Engine.
func (c *Compose) Run(ctx context.Context) error {
	switch {
	case c.line.Switch("help") && c.line.Creates():
		_, _ = fmt.Fprintf(c.env.Stdout, "Stellar's flags:\n%s\n", compose.OwnFlagsHelp) // Docker's help follows
	case c.line.Switch("help") || c.line.Verb == "run" && len(c.line.Args) == 0:
	case c.line.Verb == compose.OverrideVerb:
		return c.saveOverride(ctx)
	case c.line.Creates():
		return c.up(ctx)
	case c.line.Verb == "down" && !c.line.Switch("dry-run"):
		return c.down(ctx)
	case slices.Contains(serviceVerbs, c.line.Verb):
		return c.runOnShare(ctx)
	}
	return c.exec()
}

// exec replaces this process with Docker.
func (c *Compose) exec() error { return engine.Exec(c.path, c.line.Argv()) }

// runChild runs the command line, and returns Docker's exit status as an error.
func (c *Compose) runChild() error {
	state, err := c.env.RunChild(c.path, c.line.Argv(), nil)
	if err != nil {
		return err
	}
	return engine.ExitStatusOf(state)
}

// setFound makes Docker read these files.
func (c *Compose) setFound(files []string) error {
	if c.found = files; len(files) == 0 {
		return nil
	}
	return errors.Join(os.Setenv("COMPOSE_FILE", strings.Join(files, fileSeparator)), os.Setenv("COMPOSE_PATH_SEPARATOR", fileSeparator))
}

// docker runs a command of Docker, and returns its output.
func (c *Compose) docker(ctx context.Context, args ...string) (string, error) {
	out, err := engine.Client{c.path}.Output(ctx, args...)
	return string(out), err
}

// labelValues returns the values of a label on the objects that a command such as `ps --all` lists.
func (c *Compose) labelValues(ctx context.Context, label string, list ...string) ([]string, error) {
	out, err := c.docker(ctx, append(list, "--filter", "label="+label, "--format", `{{.Label "`+label+`"}}`)...)
	return strings.Fields(out), err
}

// ProjectName returns the project's name, "" if Docker cannot read the files.
func (c *Compose) ProjectName(ctx context.Context) string {
	if name := cmp.Or(c.line.Value("project-name"), c.env.Getenv("COMPOSE_PROJECT_NAME")); name != "" {
		return name
	}
	if err := c.copyPipes(); err != nil {
		return ""
	}
	project, err := c.config(ctx, "config")
	if err != nil && c.dropSaved(ctx) == nil && c.saved != "" {
		project, err = c.config(ctx, "config")
	}
	if err != nil {
		return ""
	}
	return project.Name
}

// config returns the project as a command such as `config` prints it.
func (c *Compose) config(ctx context.Context, args ...string) (*compose.Project, error) {
	out, err := c.docker(ctx, c.line.With(args...)...)
	if err != nil {
		return nil, err
	}
	return compose.Parse([]byte(out))
}

// copyPipes replaces the files that can be read only once.
func (c *Compose) copyPipes() (err error) {
	for _, files := range [][]string{c.line.Files, c.line.EnvFiles} {
		for i, file := range files {
			if files[i], err = c.env.Rereadable(file); err != nil {
				return err
			}
		}
	}
	if len(c.line.Files) > 0 && strings.HasPrefix(c.line.Files[0], engine.MemoryFiles) {
		c.line.DefaultDirectory(".") // as for standard input
	}
	return nil
}

// dropSaved takes a saved override out of the project's files: it may be older than they are. A second call does nothing.
func (c *Compose) dropSaved(ctx context.Context) (err error) {
	if c.found != nil || c.listed {
		return nil
	}
	if err := c.copyPipes(); err != nil {
		return err
	}
	drop := func(path string) bool {
		saved := compose.IsOverrideOrLost(path) || c.isLostOverride(ctx, path)
		if saved {
			c.saved = path
		}
		return saved
	}
	if c.line.Files = slices.DeleteFunc(c.line.Files, drop); len(c.line.Files) > 0 {
		c.listed = true
		return nil
	}
	found, err := c.findFiles(ctx)
	if err != nil {
		return err
	}
	return c.setFound(slices.DeleteFunc(found, drop))
}

// load lets Docker read the project without a saved override, and plans it. A service on the command line
// enables its profiles.
func (c *Compose) load(ctx context.Context) (err error) {
	if err := c.dropSaved(ctx); err != nil {
		return err
	}
	c.userFiles = slices.Concat(c.line.Files, c.found)
	args := append([]string{"config"}, c.line.Services()...)
	if c.line.Verb == compose.OverrideVerb || c.line.Verb == "down" {
		args = allProfiles
	}
	if c.project, err = c.config(ctx, args...); err != nil && len(args) > 1 {
		args = []string{"config"}
		c.project, err = c.config(ctx, args...)
	}
	if c.loadedBy = args; err == nil {
		c.plan = newPlan(c.project, c.line.OneOff(), nil)
	}
	return err
}

// allProfiles is the command that prints all services. An override has to serve them all.
var allProfiles = []string{"--profile", "*", "config"}

// findFiles returns the files that Docker reads if no flag names any. Docker itself evaluates
// COMPOSE_FILE, which may stand in an env file.
func (c *Compose) findFiles(ctx context.Context) ([]string, error) {
	dir, err := filepath.Abs(cmp.Or(c.line.Value("project-directory"), c.line.Value("workdir")))
	if err != nil {
		return nil, err
	}
	list, separator := c.env.Getenv("COMPOSE_FILE"), c.env.Getenv("COMPOSE_PATH_SEPARATOR")
	if len(c.line.EnvFiles) > 0 || c.env.Getenv("COMPOSE_ENV_FILES") != "" || engine.Exists(filepath.Join(dir, ".env")) {
		cmd := exec.CommandContext(ctx, c.path, c.line.With("--file", "-", "config")...)
		cmd.Stdin = strings.NewReader(variablesProbe)
		if out, err := cmd.Output(); err == nil { // load reports a bad env file
			list, separator = parseVariables(out)
		}
	}
	c.listed = list != ""
	return compose.DefaultFiles(dir, list, separator), nil
}

// addOverride adds the override to the project's files.
func (c *Compose) addOverride(override []byte) error {
	path, err := engine.MemoryFile(override)
	if err == nil && len(c.line.Files) == 0 {
		return c.setFound(append(c.found, path))
	}
	c.line.Files = append(c.line.Files, path)
	return err
}

// variablesProbe is a compose file with which `docker compose config` prints the variables that select files.
const variablesProbe = `{name: probe, services: {probe: {image: probe, labels: {files: "${COMPOSE_FILE:-}", separator: "${COMPOSE_PATH_SEPARATOR:-}"}}}}`

// parseVariables reads what Docker prints for variablesProbe.
func parseVariables(config []byte) (list, separator string) {
	p, err := compose.Parse(config)
	if err != nil {
		return "", ""
	}
	values := p.Services["probe"].Labels
	return unescape(values["files"]), values["separator"]
}
