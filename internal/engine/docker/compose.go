// Package docker implements `stellar compose` for Docker. It also builds the Docker command line for `stellar run`.
// Stellar adds its networks alongside Docker's networks.
//
// This package runs in the CLI. Start with compose.go. The agent uses the subpackage dockerstate to inspect containers.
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

	"go.yaml.in/yaml/v3"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/engine"
	"stellar.io/stellar/internal/engine/compose"
)

// fileSeparator separates the paths in the COMPOSE_FILE variable that is passed to Docker. It is a control character,
// so that it does not collide with the characters of a path.
const fileSeparator = "\x1f"

// Compose is one call of `stellar compose` with Docker.
type Compose struct {
	env  *engine.Env
	path string // the path of the docker program
	line *command

	// `found` holds the project's compose files when the command line has no --file. Stellar passes them to Docker in
	// COMPOSE_FILE. Adding --file instead could make Docker read a different .env file.
	found  []string
	saved  string // the path of the override file that Stellar saved, even if it was since deleted; "" for none
	listed bool   // the user listed the compose files with --file or COMPOSE_FILE

	userFiles []string // the project's compose files, without the override files that Stellar generates
	typed     string   // the shell command that runs `stellar compose` on this project, for hints

	project   *compose.Project // the project with the services that compose loaded for this command
	whole     *compose.Project // the project with all profiles enabled; nil until readWhole succeeds
	loadedBy  []string         // the `docker compose` arguments that were used to load the project
	plan      *compose.Plan
	cluster   *compose.Cluster
	inDocker  map[string]listedNetwork // Docker's networks before the command; nil if they were not listed
	inStellar []api.Network            // the cluster's networks before the command; nil if they were not listed
	managed   map[string]string        // maps each Docker network that the agent manages to its Stellar network
	connected map[string]string        // maps each connected Docker network of this command to its Stellar network
	alone     bool                     // true unless the cluster is known to have another node
}

// NewCompose parses the arguments of `stellar compose`. path is the path of the docker program.
func NewCompose(env *engine.Env, path string, args []string) (*Compose, error) {
	line, err := parseCommand(args)
	if err != nil {
		return nil, api.Errorf(api.CodeInvalid, "%w", err).WithHint("`stellar compose COMMAND --help` lists the flags")
	}
	return &Compose{env: env, path: path, line: line, typed: line.Prefix(), alone: true}, nil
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
	case !c.line.isKnown():
		return c.line.RefuseVerb(engine.Docker, knownVerbs)
	case c.line.Switch("help") && c.line.Creates():
		// A write error is ignored, so that Docker still runs and prints its own help.
		_, _ = fmt.Fprintf(c.env.Stdout, "Stellar's flags:\n%s\n", compose.OwnFlagsHelp)
	case c.line.Switch("help"):
	case c.line.Verb == "run" && len(c.line.Args) == 0:
	case c.line.Verb == compose.OverrideVerb:
		return c.saveOverride(ctx)
	case c.line.Creates():
		return c.up(ctx)
	case c.line.Verb == "down" && !c.line.Switch("dry-run"):
		return c.down(ctx)
	case slices.Contains(serviceVerbs, c.line.Verb):
		return c.runOnLocalServices(ctx)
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

// setFound stores the compose files in c.found, and passes them to Docker through the COMPOSE_FILE variable.
func (c *Compose) setFound(files []string) error {
	c.found = files
	if len(files) == 0 {
		return nil
	}
	return errors.Join(os.Setenv("COMPOSE_FILE", strings.Join(files, fileSeparator)), os.Setenv("COMPOSE_PATH_SEPARATOR", fileSeparator))
}

// docker runs a Docker command, and returns its output.
func (c *Compose) docker(ctx context.Context, args ...string) (string, error) {
	out, err := engine.Client{c.path}.Output(ctx, args...)
	return string(out), err
}

// ProjectName returns the project's name, or "" if Docker cannot read the files.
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

// config runs `docker compose` with args, which must be a `config` command, and parses the printed project.
func (c *Compose) config(ctx context.Context, args ...string) (*compose.Project, error) {
	project, err := c.readConfig(ctx, args)
	if err != nil {
		return nil, err
	}
	if err := c.addJobNetworks(ctx, project, args); err != nil {
		return nil, err
	}
	return project, nil
}

func (c *Compose) readConfig(ctx context.Context, args []string) (*compose.Project, error) {
	out, err := c.docker(ctx, c.line.With(args...)...)
	if err != nil {
		return nil, err
	}
	return parseProject([]byte(out))
}

// parseProject parses the output of `docker compose config`.
func parseProject(config []byte) (*compose.Project, error) {
	project, err := compose.Parse(config)
	if err != nil {
		return nil, err
	}
	var untyped struct{ Services, Jobs map[string]map[string]any }
	if err := yaml.Unmarshal(config, &untyped); err != nil {
		return nil, fmt.Errorf("read the output of compose config: %w", err)
	}
	for name, s := range project.Services {
		s.Keys = untyped.Services[name]
		project.Services[name] = s
	}
	for name, job := range project.Jobs {
		job.Keys = untyped.Jobs[name]
		project.Jobs[name] = job
	}
	for key, n := range project.Networks {
		n.Name = unescape(n.Name)
		project.Networks[key] = n
	}
	return project, nil
}

// copyPipes replaces each compose file or env file that can be read only once, such as a pipe, with an in-memory copy.
func (c *Compose) copyPipes() (err error) {
	for _, files := range [][]string{c.line.Files, c.line.EnvFiles} {
		for i, file := range files {
			if files[i], err = c.env.Rereadable(file, compose.MaxFile); err != nil {
				return err
			}
		}
	}
	if len(c.line.Files) > 0 && strings.HasPrefix(c.line.Files[0], engine.MemoryFiles) {
		// Compose would take the project directory from the path of the in-memory copy. Use the working directory
		// instead, as compose does for a file on standard input.
		c.line.DefaultDirectory(".")
	}
	return nil
}

// dropSaved removes Stellar's override file from the list of compose files, and keeps its path in c.saved. An earlier
// command wrote the override, so it may be outdated. A second call does nothing.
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
	c.line.Files = slices.DeleteFunc(c.line.Files, drop)
	if len(c.line.Files) > 0 {
		c.listed = true
		return nil
	}
	found, err := c.findFiles(ctx)
	if err != nil {
		return err
	}
	return c.setFound(slices.DeleteFunc(found, drop))
}

// load runs `docker compose config` to set c.project and c.plan. It ignores Stellar's saved override file.
func (c *Compose) load(ctx context.Context) (err error) {
	if err := c.dropSaved(ctx); err != nil {
		return err
	}
	c.userFiles = slices.Concat(c.line.Files, c.found)
	// Passing the user's services to `config` makes compose enable their profiles.
	args := append([]string{"config"}, c.line.Services()...)
	if c.line.Verb == compose.OverrideVerb || c.line.Verb == "down" {
		args = allProfiles
	}
	if c.project, err = c.config(ctx, args...); err != nil && len(args) > 1 {
		args = []string{"config"}
		c.project, err = c.config(ctx, args...)
	}
	c.loadedBy = args
	if err != nil {
		return err
	}
	c.loadDisabledJob(ctx)
	c.plan = newPlan(c.project, c.line.OneOff())
	return nil
}

// allProfiles holds the compose arguments that print the project with all profiles enabled. Stellar needs this output
// to generate an override file that also covers the services of inactive profiles.
var allProfiles = []string{"--profile", "*", "config"}

// findFiles returns the compose files that Docker reads when the command line has no --file. If an env file may set
// COMPOSE_FILE, findFiles asks Docker for the variable's value.
func (c *Compose) findFiles(ctx context.Context) ([]string, error) {
	dir, err := filepath.Abs(cmp.Or(c.line.Value("project-directory"), c.line.Value("workdir")))
	if err != nil {
		return nil, err
	}
	list, separator := c.env.Getenv("COMPOSE_FILE"), c.env.Getenv("COMPOSE_PATH_SEPARATOR")
	if len(c.line.EnvFiles) > 0 || c.env.Getenv("COMPOSE_ENV_FILES") != "" || engine.Exists(filepath.Join(dir, ".env")) {
		cmd := exec.CommandContext(ctx, c.path, c.line.With("--file", "-", "config")...)
		cmd.Stdin = strings.NewReader(variablesProbe)
		if out, err := cmd.Output(); err == nil { // If an env file is invalid, Compose.load reports the error later.
			list, separator = parseVariables(out)
		}
	}
	c.listed = list != ""
	return compose.DefaultFiles(dir, list, separator), nil
}

// addOverride stores the given YAML in an in-memory file, and appends that file to the compose files that Docker reads.
func (c *Compose) addOverride(override []byte) error {
	path, err := engine.MemoryFile(override)
	if err == nil && len(c.line.Files) == 0 {
		return c.setFound(append(c.found, path))
	}
	c.line.Files = append(c.line.Files, path)
	return err
}

// variablesProbe is a dummy compose file that makes `docker compose config` print the values of COMPOSE_FILE and
// COMPOSE_PATH_SEPARATOR.
const variablesProbe = `{name: probe, services: {probe: {image: probe, labels: {files: "${COMPOSE_FILE:-}", separator: "${COMPOSE_PATH_SEPARATOR:-}"}}}}`

// parseVariables extracts COMPOSE_FILE and COMPOSE_PATH_SEPARATOR from Docker's output for variablesProbe.
func parseVariables(config []byte) (list, separator string) {
	p, err := compose.Parse(config)
	if err != nil {
		return "", ""
	}
	values := p.Services["probe"].Labels
	return unescape(values["files"]), values["separator"]
}
