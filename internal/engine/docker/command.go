package docker

import (
	"slices"
	"strings"

	"stellar.io/stellar/internal/engine/compose"
)

// projectFlags lists the global flags of `docker compose` that take a value, in the syntax of compose.FlagTable.
const projectFlags = "file/f= project-name/p= profile= env-file= project-directory= workdir= ansi= progress= parallel="

// verbFlags lists the flags of each compose subcommand that Stellar parses. A boolean flag needs an entry only if
// Stellar reads it.
var verbFlags = map[string]string{
	"up":     "detach/d attach= exit-code-from= no-attach= pull= scale= timeout/t= wait-timeout=",
	"create": "pull= scale=", "scale": "", "watch": "", "down": "rmi= timeout/t=",
	"exec": "env/e= index= user/u= workdir/w=", "logs": "index= since= tail/n= until=", "ps": "filter= format= status=", "port": "index= protocol=",
	"restart": "timeout/t=", "stop": "timeout/t=", "kill": "signal/s=", "pull": "policy=", "build": "build-arg= builder= memory/m= ssh=",
	"run": "service-ports/P cap-add= cap-drop= entrypoint= env/e= env-from-file= label/l= name= publish/p= pull= " +
		"user/u= volume/v= workdir/w=",
	compose.OverrideVerb: "output/o=",
}

// serviceVerbs are the compose verbs that act on services without creating containers.
var serviceVerbs = strings.Fields("attach build events exec images kill logs pause port ps pull push restart rm start stats stop top unpause wait")

// knownVerbs lists the verbs that Stellar handles, and then the verbs that it passes on because they create no container
// of the project. It covers Docker Compose 2.26 to 5.8.
var knownVerbs = slices.Concat(serviceVerbs, []string{"create", "down", "run", "scale", "up", "watch", compose.OverrideVerb},
	strings.Fields("alpha bridge commit config convert cp export help ls publish version volumes"))

// alphaVerbs are the experimental verbs that create no container. `scale` and `watch` began as verbs of `alpha`.
var alphaVerbs = []string{"generate", "publish", "viz"}

// command is a parsed command line of `docker compose`. Stellar's own flags are removed. All other arguments are kept
// as typed, so that Docker also receives the flags that Stellar does not know.
type command struct {
	*compose.Line
	// Files and EnvFiles are the values of --file and --env-file. The caller may replace them.
	Files, EnvFiles []string

	project []string // the flags before the verb, except --file, --env-file and Stellar's own flags
}

func parseCommand(args []string) (*command, error) {
	line, err := compose.ParseLine(args, func(verb string, _ bool) string {
		if verb == "" {
			return "engine= help/h " + compose.YesFlag + " " + projectFlags
		}
		return "engine= help/h " + verbFlags[verb]
	})
	if err != nil {
		return nil, err
	}
	c := &command{Line: line}
	for _, f := range line.Flags {
		switch {
		case f.Own() || f.AfterVerb:
		case f.Name == "file":
			c.Files = append(c.Files, f.Value)
		case f.Name == "env-file":
			c.EnvFiles = append(c.EnvFiles, f.Value)
		case f.Name == "project-name" && strings.HasPrefix(f.Typed[0], "-y"): // In "-yp NAME", the y is Stellar's.
			c.project = append(c.project, "--project-name", f.Value)
		default:
			c.project = append(c.project, f.Typed...)
		}
	}
	return c, nil
}

// isKnown reports whether Stellar knows which containers the verb creates.
func (c *command) isKnown() bool {
	if c.Verb == "alpha" && len(c.Args) > 0 {
		return slices.Contains(alphaVerbs, c.Args[0])
	}
	return slices.Contains(knownVerbs, c.Verb)
}

// Argv returns Docker's arguments.
func (c *command) Argv() []string {
	if c.Verb == "" {
		return c.With()
	}
	return c.With(append([]string{c.Verb}, c.Rest...)...)
}

// With returns the docker arguments that run the given compose subcommand with c's global flags and files.
func (c *command) With(verb ...string) []string {
	args := append([]string{"compose"}, c.project...)
	for _, file := range c.EnvFiles {
		args = append(args, "--env-file", file)
	}
	for _, file := range c.Files {
		args = append(args, "--file", file)
	}
	return append(args, verb...)
}

// DefaultDirectory adds --project-directory dir, unless the command line already sets the project directory.
func (c *command) DefaultDirectory(dir string) {
	if c.Value("project-directory")+c.Value("workdir") == "" {
		c.project, c.Flags = append(c.project, "--project-directory", dir), append(c.Flags, compose.Flag{Name: "project-directory", Value: dir})
	}
}
