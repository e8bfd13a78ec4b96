package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/runtime/compose"
)

// envEngine chooses the engine of `stellar run` and of new compose projects.
const envEngine = "STELLAR_ENGINE"

// engines are the paths of the installed engines.
type engines map[compose.Engine]string

func installedEngines() engines {
	found := engines{}
	var files []os.FileInfo
	for _, engine := range []compose.Engine{compose.Nerdctl, compose.Docker} {
		path, err := exec.LookPath(string(engine))
		file, statErr := os.Stat(path)
		// Some users link docker to nerdctl.
		if err == nil && statErr == nil && !slices.ContainsFunc(files, func(f os.FileInfo) bool { return os.SameFile(f, file) }) {
			found[engine], files = path, append(files, file)
		}
	}
	return found
}

// parse reads the name of an installed engine, or "", from a flag or variable called source.
func (e engines) parse(source, name string) (compose.Engine, error) {
	switch engine := compose.Engine(strings.ToLower(strings.TrimSpace(name))); {
	case engine != "" && engine != compose.Docker && engine != compose.Nerdctl:
		return "", api.Errorf(api.CodeInvalid, "%s: %q is not docker or nerdctl", source, name)
	case engine != "" && e[engine] == "":
		return "", api.Errorf(api.CodeNotFound, "%s: %s is not in $PATH", source, engine)
	default:
		return engine, nil
	}
}

// preferred returns the engine for new containers, "" if none is installed.
func (e engines) preferred() compose.Engine {
	for _, engine := range []compose.Engine{compose.Nerdctl, compose.Docker} {
		if e[engine] != "" {
			return engine
		}
	}
	return ""
}

// composeCall is a command line of `stellar compose`, as each engine would read it.
type composeCall struct {
	app       *app
	installed engines
	docker    *dockerCompose
	nerdctl   *composeCmd
}

func (a *app) newComposeCall(args []string) (*composeCall, error) {
	installed := installedEngines()
	c := &composeCall{
		app: a, installed: installed,
		docker: &dockerCompose{app: a, path: installed[compose.Docker]}, nerdctl: &composeCmd{app: a, path: installed[compose.Nerdctl]},
	}
	var err error
	if c.docker.line, err = compose.ParseDockerCommand(args); err != nil {
		return nil, api.Errorf(api.CodeInvalid, "%w", err).WithHint("`stellar compose COMMAND --help` lists the flags")
	}
	if c.nerdctl.line, err = compose.ParseCommand(args); err != nil {
		c.nerdctl.line = &compose.Command{Verb: c.docker.line.Verb} // reported if nerdctl is the engine
	}
	return c, nil
}

// needsNerdctl reports whether the command line has flags such as --namespace.
func (c *composeCall) needsNerdctl() bool {
	return c.nerdctl.path != "" && len(c.nerdctl.line.Global()) > 0
}

func (c *composeCall) verb() string {
	if c.needsNerdctl() {
		return c.nerdctl.line.Verb
	}
	return c.docker.line.Verb
}

// engine chooses the engine. Only --engine starts a project on one engine while the other has its
// containers or volumes.
func (c *composeCall) engine(ctx context.Context) (compose.Engine, error) {
	flag, flagErr := c.installed.parse("--engine", c.docker.line.Value("engine"))
	env, envErr := c.installed.parse(envEngine, c.app.getenv(envEngine))
	if flagErr != nil || envErr != nil && flag == "" {
		return "", cmp.Or(flagErr, envErr)
	}
	required := flag // by the command line
	switch {
	case c.verb() == compose.OverrideVerb && (c.docker.path == "" || flag == compose.Nerdctl):
		return "", api.Errorf(api.CodeInvalid, "`stellar compose override` is for Docker").WithHint("with nerdctl, use `stellar compose up`")
	case c.verb() == compose.OverrideVerb:
		required = compose.Docker
	case len(c.installed) == 0:
		return "", api.Errorf(api.CodeNotFound, "`stellar compose` needs Docker or nerdctl, and neither is in $PATH").
			WithHint("on Debian: apt install docker.io docker-compose; or get nerdctl from https://github.com/containerd/nerdctl/releases")
	case flag == "" && c.needsNerdctl():
		required = compose.Nerdctl
	}
	wanted := cmp.Or(required, env)
	creates := c.docker.line.Creates() || c.nerdctl.line.Creates() || c.verb() == compose.OverrideVerb
	if len(c.installed) == 1 || !creates && required != "" || c.docker.line.Switch("help") {
		return cmp.Or(wanted, c.installed.preferred()), nil
	}
	project, homes := c.locate(ctx, wanted)
	switch {
	case len(homes) == 2 && wanted == "" && creates:
		c.app.warn("project %s has containers or volumes with both Docker and nerdctl; using nerdctl, unless you pass --engine docker", project)
	case len(homes) != 1:
	case wanted == "" && homes[0] == compose.Docker && creates: // although nerdctl is installed
		_, _ = fmt.Fprintf(c.app.stderr, "Using Docker, which has the project %s.\n", printable(project)) // the verb runs anyway
		return compose.Docker, nil
	case wanted == "" || wanted == homes[0]:
		return homes[0], nil
	case required == "":
		if creates {
			c.app.warn("project %s stays with %s, which has its containers or volumes; --engine %s starts it anew", project, homes[0], wanted)
		}
		return homes[0], nil
	case flag == "":
		return "", api.Errorf(api.CodeConflict, "project %s has containers or volumes with %s, and %s would start it on empty volumes", project, homes[0], wanted).
			WithHint("pass --engine " + string(wanted) + " to do that")
	default:
		c.app.warn("project %s has containers or volumes with %s, which %s does not take over", project, homes[0], wanted)
	}
	return cmp.Or(wanted, c.installed.preferred()), nil
}

// locate returns the project's name and the engines that have containers or volumes of it. It leaves
// nerdctl unasked where the answer would change nothing. An engine that does not answer has none.
func (c *composeCall) locate(ctx context.Context, wanted compose.Engine) (project string, homes []compose.Engine) {
	projects, err := c.docker.projects(ctx)
	if err != nil && wanted == "" && c.docker.line.Creates() && pathExists(dockerVolumes) {
		c.app.warn("cannot tell whether Docker has this project, so using nerdctl; pass --engine to choose: %v", err)
	}
	if len(projects) == 0 && wanted != compose.Docker {
		return "", nil
	}
	if project = c.docker.projectName(ctx); slices.Contains(projects, project) {
		homes = append(homes, compose.Docker)
	} else if project == "" || wanted != compose.Docker {
		return project, nil
	}
	for _, list := range [][]string{{"ps", "--all"}, {"volume", "ls"}} {
		if out, _ := c.nerdctl.client().Output(ctx, append(list, "--quiet", "--filter", projectFilter(project))...); len(out) > 0 {
			return project, append(homes, compose.Nerdctl)
		}
	}
	return project, homes
}

// dockerVolumes exists where dockerd has run with its default data-root.
const dockerVolumes = "/var/lib/docker/volumes"
