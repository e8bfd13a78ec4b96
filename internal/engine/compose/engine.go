package compose

import (
	"cmp"
	"context"
	"strings"

	"stellar.io/stellar/api"
	"stellar.io/stellar/internal/engine"
)

// Engine runs one command line of `stellar compose`.
type Engine interface {
	// Line returns the command line as this engine reads it.
	Line() *Line
	// HasProject reports whether the engine has containers or volumes of the named project. An empty name matches any
	// project.
	HasProject(ctx context.Context, name string) (bool, error)
	// Run runs the command, and may replace this process with the engine's program. If that program fails and has
	// already printed its error message, Run returns an engine.ExitStatus.
	Run(ctx context.Context) error
}

// ProjectLabel is the label in which compose stores the project name on containers and volumes.
const ProjectLabel = "com.docker.compose.project"

// ProjectFilter returns the `ps --filter` value that selects a project's containers. An empty name selects all
// projects.
func ProjectFilter(project string) string {
	return strings.TrimSuffix("label="+ProjectLabel+"="+project, "=")
}

// HasProject implements Engine.HasProject with commands that both Docker and nerdctl support.
func HasProject(ctx context.Context, cli engine.Client, name string) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, engine.WaitTimeout)
	defer cancel()
	containers, err := cli.Output(ctx, "ps", "--all", "--quiet", "--filter", ProjectFilter(name))
	if err != nil || len(containers) > 0 {
		return err == nil, err
	}
	volumes, err := cli.Output(ctx, "volume", "ls", "--quiet", "--filter", ProjectFilter(name))
	return len(volumes) > 0, err
}

// Choice chooses the engine for a command line.
type Choice struct {
	Env       *engine.Env
	Installed engine.Installed
	Engines   map[engine.Name]Engine // contains both Docker and nerdctl, whether or not they are installed
	// ProjectName returns the project's name, or "" if the compose files cannot be read. It is called only if Docker
	// may be the engine.
	ProjectName func(context.Context) string
}

// Line returns the parsed command line. Docker's syntax is the default. nerdctl's syntax applies if nerdctl is
// installed and the user typed a nerdctl-only flag.
func (c Choice) Line() *Line {
	if line := c.Engines[engine.Nerdctl].Line(); line.Exclusive && c.Installed[engine.Nerdctl] != "" {
		return line
	}
	return c.Engines[engine.Docker].Line()
}

// Choose returns the engine that runs the command. A project stays with the engine that holds its containers or
// volumes, unless the user selects the other engine with --engine.
func (c Choice) Choose(ctx context.Context) (engine.Name, error) {
	line := c.Line()
	flag, flagErr := c.Installed.Parse("--engine", line.Value("engine"))
	env, envErr := c.Installed.Parse(engine.Variable, c.Env.Getenv(engine.Variable))
	needsBadVariable := envErr != nil && flag == ""
	if flagErr != nil || needsBadVariable {
		return "", cmp.Or(flagErr, envErr)
	}
	dockerExcluded := c.Installed[engine.Docker] == "" || flag == engine.Nerdctl
	required := flag // the engine that the command line requires, if any
	switch {
	case line.Verb == OverrideVerb && dockerExcluded:
		return "", api.Errorf(api.CodeInvalid, "`stellar compose override` is for Docker").WithHint("with nerdctl, use `stellar compose up`")
	case line.Verb == OverrideVerb:
		required = engine.Docker
	case len(c.Installed) == 0:
		return "", api.Errorf(api.CodeNotFound, "`stellar compose` needs Docker or nerdctl, and neither is in $PATH").
			WithHint("on Debian: apt install docker.io docker-compose; or get nerdctl from https://github.com/containerd/nerdctl/releases")
	case flag == "" && line.Exclusive:
		required = engine.Nerdctl
	}
	wanted, creates := cmp.Or(required, env), line.Creates() || line.Verb == OverrideVerb
	decidedByLine := !creates && required != ""
	if len(c.Installed) == 1 || decidedByLine || line.Switch("help") {
		return cmp.Or(wanted, c.Installed.Preferred()), nil
	}
	project, homes := c.locate(ctx, wanted)
	switch {
	case len(homes) == 2 && wanted == "" && creates:
		c.Env.Warn("project %s has containers or volumes with both Docker and nerdctl; using nerdctl, unless you pass --engine docker", project)
	case len(homes) != 1:
	case wanted == "" && homes[0] == engine.Docker && creates:
		// nerdctl is installed too and would be the default, so explain the choice.
		c.Env.Say("Using Docker, which has the project %s.", project)
		return engine.Docker, nil
	case wanted == "" || wanted == homes[0]:
		return homes[0], nil
	case required == "":
		if creates {
			c.Env.Warn("project %s stays with %s, which has its containers or volumes; --engine %s starts it anew", project, homes[0], wanted)
		}
		return homes[0], nil
	case flag == "":
		return "", api.Errorf(api.CodeConflict, "project %s has containers or volumes with %s, and %s would start it on empty volumes", project, homes[0], wanted).
			WithHint("pass --engine " + string(wanted) + " to do that")
	default:
		c.Env.Warn("project %s has containers or volumes with %s, which %s does not take over", project, homes[0], wanted)
	}
	return cmp.Or(wanted, c.Installed.Preferred()), nil
}

// locate returns the project's name and the engines that hold containers or volumes of the project. It queries nerdctl
// only if the answer can affect the choice. An engine whose query fails is omitted.
func (c Choice) locate(ctx context.Context, wanted engine.Name) (project string, homes []engine.Name) {
	inUse, err := c.Engines[engine.Docker].HasProject(ctx, "")
	if err != nil && wanted == "" && c.Line().Creates() {
		c.Env.Warn("cannot tell whether Docker has this project, so using nerdctl; pass --engine to choose: %v", err)
	}
	if !inUse && wanted != engine.Docker {
		return "", nil
	}
	project = c.ProjectName(ctx)
	for _, name := range []engine.Name{engine.Docker, engine.Nerdctl} {
		answerIsIrrelevant := name == engine.Nerdctl && len(homes) == 0 && wanted != engine.Docker
		if project == "" || answerIsIrrelevant {
			break
		}
		if found, _ := c.Engines[name].HasProject(ctx, project); found {
			homes = append(homes, name)
		}
	}
	return project, homes
}
