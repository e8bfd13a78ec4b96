package compose

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"stellar.io/stellar/internal/runtime/nerdctl"
)

// Flags in these tables are NAME, then /LETTER if there is a short form, then = if a value
// follows. A flag that is not listed passes through as a switch.
const (
	// globalFlags are nerdctl's own. Their letters are valid before the verb only.
	globalFlags = "address/a= host/H= namespace/n= bridge-ip= cdi-spec-dirs= cgroup-manager= cni-netconfpath= cni-path= data-root= " +
		"host-gateway-ip= hosts-dir= log-file= snapshotter= storage-driver= userns-remap= " +
		"debug debug-full experimental insecure-registry kube-hide-dupe selinux-enabled"
	// projectFlags are those of `nerdctl compose`, and Stellar's --join and --engine.
	projectFlags = "project-name/p= file= env-file= profile= project-directory= ipfs-address= help/h join engine="
)

// verbFlags has each verb's flags that take a value or that Stellar reads.
var verbFlags = map[string]string{
	"build": "build-arg= progress=", "config": "hash=", "cp": "index=", "create": "pull=", "down": "",
	"exec": "env/e= index= user/u= workdir/w=", "images": "format=", "kill": "signal/s=", "logs": "tail=",
	"pause": "", "port": "index= protocol=", "ps": "filter= format= status=", "pull": "", "push": "",
	"restart": "timeout/t=", "rm": "", "start": "", "stop": "timeout/t=", "top": "", "unpause": "",
	"run": "detach/d entrypoint= env/e= label/l= name= publish= user/u= volume/v= workdir/w=",
	"up":  "detach/d pull= scale=", "version": "format/f=",
}

// option is one flag as it is passed on.
type option struct {
	name  string // the long one, if it is known
	value string // "true" for a bare switch
	text  string
}

// Command is a command line of `nerdctl compose`, with Stellar's flags --join and `up --no-deps`.
type Command struct {
	Verb string
	Args []string // services, or for `run` and `exec` a service and its command

	// What selects the project. The caller may replace them before it calls Argv.
	Files, Profiles    []string
	Directory, EnvFile string

	global, project, flags []option
	dashes                 bool // -- stood before Args
}

// ParseCommand reads what follows `stellar compose`.
func ParseCommand(args []string) (*Command, error) {
	c := &Command{}
	for len(args) > 0 {
		arg := args[0]
		switch args = args[1:]; {
		case arg == "--" && c.Verb != "":
			c.Args, c.dashes, args = append(c.Args, args...), true, nil
		case len(arg) > 1 && arg[0] == '-':
			var err error
			if args, err = c.parseFlag(arg, args); err != nil {
				return nil, err
			}
		case c.Verb == "":
			c.Verb = arg
		case c.Verb == "run" || c.Verb == "exec": // the rest is the container's command
			c.Args, args = append([]string{arg}, args...), nil
		default:
			c.Args = append(c.Args, arg)
		}
	}
	return c, nil
}

// lookup finds a flag by its name or letter.
func lookup(table, name string, letter bool) (long string, valued, ok bool) {
	for entry := range strings.FieldsSeq(table) {
		entry, valued := strings.CutSuffix(entry, "=")
		if long, short, _ := strings.Cut(entry, "/"); letter && short == name || !letter && long == name {
			return long, valued, true
		}
	}
	return "", false, false
}

// parseFlag reads a long flag or a group of letters, and returns the arguments that it leaves.
func (c *Command) parseFlag(arg string, rest []string) ([]string, error) {
	table := verbFlags[c.Verb] + " " + projectFlags
	text, isLong := strings.CutPrefix(arg[1:], "-")
	if c.Verb == "" || isLong {
		table += " file/f= " + globalFlags
	}
	for {
		name, value, given := strings.Cut(text, "=")
		typed := "--" + name
		if !isLong {
			name, value = text[:1], strings.TrimPrefix(text[1:], "=")
			typed, given = "-"+name, strings.HasPrefix(text[1:], "=")
		}
		long, valued, known := lookup(table, name, !isLong)
		if known {
			name, typed = long, "--"+long
		}
		if valued && !given && value == "" {
			if len(rest) == 0 {
				return nil, fmt.Errorf("%s needs a value", arg)
			}
			value, rest = rest[0], rest[1:]
		}
		if valued || given {
			c.add(option{name, value, typed + "=" + value})
			return rest, nil
		}
		c.add(option{name, "true", typed})
		if isLong || value == "" {
			return rest, nil
		}
		text = value // more letters
	}
}

func (c *Command) add(f option) {
	_, _, global := lookup(globalFlags, f.name, false)
	_, _, project := lookup(projectFlags, f.name, false)
	switch {
	case f.name == "engine":
	case f.name == "file":
		c.Files = append(c.Files, f.value)
	case f.name == "profile":
		c.Profiles = append(c.Profiles, f.value)
	case f.name == "project-directory":
		c.Directory = f.value
	case f.name == "env-file":
		c.EnvFile = f.value
	case global:
		c.global = append(c.global, f)
	case f.name != "help" && f.name != "join" && (project || c.Verb == ""):
		c.project = append(c.project, f)
	default:
		c.flags = append(c.flags, f)
	}
}

// Value returns the last value of a global flag or one of the verb, "" without one.
func (c *Command) Value(name string) (value string) {
	for _, f := range slices.Concat(c.global, c.flags) {
		if f.name == name {
			value = f.value
		}
	}
	return value
}

// Switch reports whether a global switch or one of the verb is on.
func (c *Command) Switch(name string) bool {
	on, _ := strconv.ParseBool(c.Value(name)) // false for a bad value, which nerdctl reports
	return on
}

// Known reports whether nerdctl has the verb.
func (c *Command) Known() bool {
	_, ok := verbFlags[c.Verb]
	return ok
}

// Creates reports whether the verb creates containers.
func (c *Command) Creates() bool { return c.Verb == "up" || c.Verb == "create" || c.Verb == "run" }

// OneOff returns what `run` asks for, nil for other verbs. It takes those ports out of --publish
// that must go into Stellar's label.
func (c *Command) OneOff() *OneOff {
	if c.Verb != "run" || len(c.Args) == 0 {
		return nil
	}
	run := &OneOff{Service: c.Args[0], Name: c.Value("name"), ServicePorts: c.Switch("service-ports")}
	if run.ServicePorts {
		return run // nerdctl refuses --publish beside it
	}
	var flags []option
	for _, f := range c.flags {
		if f.name != "publish" {
			flags = append(flags, f)
			continue
		}
		for mapping := range strings.SplitSeq(f.value, ",") {
			if nerdctl.NeedsLabel(mapping) {
				run.Publish = append(run.Publish, mapping)
			} else {
				flags = append(flags, option{f.name, mapping, "--publish=" + mapping})
			}
		}
	}
	c.flags = flags
	return run
}

// Global returns nerdctl's global flags.
func (c *Command) Global() (args []string) {
	for _, f := range c.global {
		args = append(args, f.text)
	}
	return args
}

// ConfigArgv returns the arguments with which nerdctl prints the project.
func (c *Command) ConfigArgv() []string { return append(c.beforeVerb(), "config") }

// Argv returns nerdctl's arguments, without Stellar's own flags.
func (c *Command) Argv() []string {
	args := append(c.beforeVerb(), c.Verb)
	for _, f := range c.flags {
		if own := f.name == "join" && c.Creates() || f.name == "no-deps" && (c.Verb == "up" || c.Verb == "create"); !own {
			args = append(args, f.text)
		}
	}
	if c.dashes {
		args = append(args, "--")
	}
	return append(args, c.Args...)
}

func (c *Command) beforeVerb() []string {
	args := append(c.Global(), "compose")
	for _, f := range c.project {
		args = append(args, f.text)
	}
	add := func(name string, values ...string) {
		for _, value := range values {
			if value != "" {
				args = append(args, "--"+name+"="+value)
			}
		}
	}
	add("project-directory", c.Directory)
	add("env-file", c.EnvFile)
	add("profile", c.Profiles...)
	for _, file := range c.Files {
		args = append(args, "--file="+file)
	}
	return args
}

// Namespace returns the containerd namespace that nerdctl will use.
func (c *Command) Namespace(getenv func(string) string) string {
	return cmp.Or(c.Value("namespace"), getenv("CONTAINERD_NAMESPACE"), configuredNamespace(getenv), "default")
}
