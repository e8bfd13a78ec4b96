package compose

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// dockerProjectFlags are those of `docker compose` that take a value, in the form of globalFlags.
const dockerProjectFlags = "file/f= project-name/p= profile= env-file= project-directory= workdir= ansi= progress= parallel="

// dockerVerbFlags are the flags that take a value or that Stellar reads, for the verbs whose arguments matter.
var dockerVerbFlags = map[string]string{
	"up":     "detach/d attach= exit-code-from= no-attach= pull= scale= timeout/t= wait-timeout=",
	"create": "pull= scale=", "scale": "", "watch": "", "down": "rmi= timeout/t=",
	"exec": "env/e= index= user/u= workdir/w=",
	"run": "service-ports/P cap-add= cap-drop= entrypoint= env/e= env-from-file= label/l= name= publish/p= pull= " +
		"user/u= volume/v= workdir/w=",
	OverrideVerb: "output/o=",
}

// OverrideVerb is Stellar's own verb, which saves the override for Docker.
const OverrideVerb = "override"

// DockerCommand is a command line of `docker compose`. It keeps each argument as it was typed, except
// Stellar's flags --engine and --join, so that flags of any version pass through.
type DockerCommand struct {
	Verb string
	Args []string // services, or for `run` and `exec` a service and its command
	// Files and EnvFiles are those of the flags. The caller may replace them.
	Files, EnvFiles []string

	project, rest []string          // before and after the verb
	values        map[string]string // the last of each flag; "true" for a bare switch
}

// ParseDockerCommand reads what follows `stellar compose`.
func ParseDockerCommand(args []string) (*DockerCommand, error) {
	c := &DockerCommand{values: map[string]string{}}
	for len(args) > 0 {
		n := 1
		switch arg := args[0]; {
		case arg == "--" && c.Verb != "":
			c.Args, c.rest, n = append(c.Args, args[1:]...), append(c.rest, args...), len(args)
		case len(arg) > 1 && arg[0] == '-':
			var err error
			if n, err = c.parseFlag(args); err != nil {
				return nil, err
			}
		case c.Verb == "":
			c.Verb = arg
		case c.Verb == "run" || c.Verb == "exec": // the rest is the container's command
			c.Args, c.rest, n = args, append(c.rest, args...), len(args)
		default:
			c.Args, c.rest = append(c.Args, arg), append(c.rest, arg)
		}
		args = args[n:]
	}
	return c, nil
}

// parseFlag reads the long flag or the group of letters in args[0], and returns how many arguments it takes.
func (c *DockerCommand) parseFlag(args []string) (n int, err error) {
	table := "engine= help/h " + dockerVerbFlags[c.Verb]
	if c.Verb == "" {
		table += " " + dockerProjectFlags
	}
	n = 1
	name, value := "", ""
	for text, isLong := strings.CutPrefix(args[0][1:], "-"); text != ""; {
		var given bool
		if name, value, given = strings.Cut(text, "="); !isLong {
			name, value, given = text[:1], strings.TrimPrefix(text[1:], "="), strings.HasPrefix(text[1:], "=")
		}
		long, valued, _ := lookup(table, name, !isLong)
		switch name, text = cmp.Or(long, name), ""; {
		case given || valued && value != "":
		case !valued:
			text, value = value, "true" // more letters may follow
		case len(args) == 1:
			return 0, fmt.Errorf("%s needs a value", args[0])
		default:
			value, n = args[1], 2
		}
		c.values[name] = value
	}
	switch {
	case name == "engine" || name == "join":
	case c.Verb != "":
		c.rest = append(c.rest, args[:n]...)
	case name == "file":
		c.Files = append(c.Files, value)
	case name == "env-file":
		c.EnvFiles = append(c.EnvFiles, value)
	default:
		c.project = append(c.project, args[:n]...)
	}
	return n, nil
}

// Value returns the last value of a flag, "" without one.
func (c *DockerCommand) Value(name string) string { return c.values[name] }

// Switch reports whether a switch is on.
func (c *DockerCommand) Switch(name string) bool {
	on, _ := strconv.ParseBool(c.values[name]) // false for a bad value, which Docker reports
	return on
}

// Creates reports whether the verb may create containers.
func (c *DockerCommand) Creates() bool {
	return slices.Contains([]string{"up", "create", "scale", "watch"}, c.Verb) || c.Verb == "run" && len(c.Args) > 0
}

// Services returns the services that the command line names.
func (c *DockerCommand) Services() (names []string) {
	for _, arg := range c.Args {
		name, _, _ := strings.Cut(arg, "=") // scale SERVICE=N
		if names = append(names, name); c.Verb == "run" {
			break
		}
	}
	return names
}

// OneOff returns what `run` asks for, nil for other verbs.
func (c *DockerCommand) OneOff() *OneOff {
	if c.Verb != "run" || len(c.Args) == 0 {
		return nil
	}
	return &OneOff{Service: c.Args[0], Name: c.Value("name"), ServicePorts: c.Switch("service-ports"), UseAliases: c.Switch("use-aliases")}
}

// Argv returns Docker's arguments.
func (c *DockerCommand) Argv() []string {
	if c.Verb == "" {
		return c.With()
	}
	return c.With(append([]string{c.Verb}, c.rest...)...)
}

// With returns Docker's arguments for another verb on the same project.
func (c *DockerCommand) With(verb ...string) []string {
	args := append([]string{"compose"}, c.project...)
	for _, file := range c.EnvFiles {
		args = append(args, "--env-file", file)
	}
	for _, file := range c.Files {
		args = append(args, "--file", file)
	}
	return append(args, verb...)
}

// DefaultDirectory sets the project's directory, unless a flag does.
func (c *DockerCommand) DefaultDirectory(dir string) {
	if c.Value("project-directory")+c.Value("workdir") == "" {
		c.project, c.values["project-directory"] = append(c.project, "--project-directory", dir), dir
	}
}
